//! Arrivals: slots, counters, and closed rows.

use super::*;
use jointlambda_runtime::backend::ArrivalMode;

pub(super) async fn an_arrival_is_idempotent_and_its_slot_never_changes(subject: &Subject) -> Verdict {
    let (table, key) = (&subject.backend.table, subject.fresh_key());
    for (slot, value, fresh, filled) in [(1, "one", true, 1), (1, "uno", false, 1), (2, "two", true, 2)] {
        let arrived = table.arrive(&key, subject.arrival(slot, 4, value)).await?;
        let as_expected = arrived.fresh == fresh && arrived.filled == filled;
        ensure!(as_expected, "arrival of {value} got {arrived:?}, not {fresh} and {filled}");
    }
    let found = content(table.get(&key).await?);
    let slots = BTreeMap::from([(1, Bytes::from("one")), (2, Bytes::from("two"))]);
    ensure!(found == Some((None, slots)), "then read {found:?}");
    Ok(())
}

pub(super) async fn one_of_many_arrivals_fills_the_last_slot(subject: &Subject) -> Verdict {
    let key = subject.fresh_key();
    let arrived = concurrently(CALLERS, |caller| {
        let arrival = subject.arrival(caller, CALLERS, caller.to_string());
        let (table, key) = (subject.backend.table.clone(), key.clone());
        async move { table.arrive(&key, arrival).await }
    })
    .await?;
    let mut counts: Vec<u32> = arrived.iter().map(|arrived| arrived.filled).collect();
    counts.sort_unstable();
    ensure!(arrived.iter().all(|arrived| arrived.fresh), "a slot filled once was not fresh");
    ensure!(counts.iter().copied().eq(1..=CALLERS), "the counts were {counts:?}");
    let slots: BTreeMap<u32, Bytes> = (0..CALLERS).map(|slot| (slot, slot.to_string().into())).collect();
    let found = content(subject.backend.table.get(&key).await?);
    ensure!(found == Some((None, slots.clone())), "then read {found:?}");
    for row in arrived.into_iter().filter_map(|arrived| arrived.row) {
        ensure!(row.slots == slots, "the full row was returned as {row:?}");
    }
    Ok(())
}

pub(super) async fn one_of_many_copies_of_an_arrival_is_fresh(subject: &Subject) -> Verdict {
    let key = subject.fresh_key();
    let arrived = concurrently(CALLERS, |caller| {
        let arrival = subject.arrival(5, 2, caller.to_string());
        let (table, key) = (subject.backend.table.clone(), key.clone());
        async move { table.arrive(&key, arrival).await }
    })
    .await?;
    let fresh: Vec<usize> = (0..arrived.len()).filter(|&i| arrived[i].fresh).collect();
    ensure!(fresh.len() == 1, "{} of the copies were fresh", fresh.len());
    ensure!(arrived.iter().all(|arrived| arrived.filled == 1), "the counts were not all 1");
    let found = content(subject.backend.table.get(&key).await?);
    let slots = BTreeMap::from([(5, Bytes::from(fresh[0].to_string()))]);
    ensure!(found == Some((None, slots)), "copy {} was fresh, then read {found:?}", fresh[0]);
    Ok(())
}

pub(super) async fn a_full_row_says_so_on_every_retry(subject: &Subject) -> Verdict {
    let (table, key) = (&subject.backend.table, subject.fresh_key());
    table.arrive(&key, subject.arrival(0, 2, "a")).await?;
    table.arrive(&key, subject.arrival(1, 2, "b")).await?;
    for slot in [0, 1, 1] {
        let arrived = table.arrive(&key, subject.arrival(slot, 2, "late")).await?;
        ensure!(!arrived.fresh && arrived.filled == 2, "a retry of slot {slot} got {arrived:?}");
        let row = arrived.row.or(table.get(&key).await?);
        let slots = BTreeMap::from([(0, Bytes::from("a")), (1, Bytes::from("b"))]);
        ensure!(content(row.clone()) == Some((None, slots)), "the full row was {row:?}");
    }
    Ok(())
}

pub(super) async fn ok_arrivals_are_counted_once_with_their_slots(subject: &Subject) -> Verdict {
    let (table, key) = (&subject.backend.table, subject.fresh_key());
    // A slot, whether its arrival is `ok`, and the counts after it. Repeated arrivals change nothing.
    let arrivals = [
        (4, true, (1, 1)),
        (4, true, (1, 1)),
        (2, false, (2, 1)),
        (2, true, (2, 1)),
        (4, false, (2, 1)),
        (0, true, (3, 2)),
        (1, false, (4, 2)),
        (0, true, (4, 2)),
    ];
    for (slot, ok, expected) in arrivals {
        let arrived = table.arrive(&key, subject.counted(slot, 9, ok)).await?;
        let counts = (arrived.filled, arrived.ok);
        ensure!(counts == expected, "slot {slot}, ok: {ok}, got {arrived:?}, not {expected:?}");
    }
    Ok(())
}

pub(super) async fn each_of_many_ok_arrivals_sees_a_count_of_its_own(subject: &Subject) -> Verdict {
    let key = subject.fresh_key();
    let arrived = concurrently(CALLERS, |caller| {
        let arrival = subject.counted(caller, CALLERS, caller % 2 == 0);
        let (table, key) = (subject.backend.table.clone(), key.clone());
        async move { table.arrive(&key, arrival).await }
    })
    .await?;
    let counts = |ok: usize, count: fn(&Arrived) -> u32| {
        let mut counts: Vec<u32> = arrived.iter().skip(1 - ok).step_by(2).map(count).collect();
        counts.sort_unstable();
        counts
    };
    let (ok, others) = (counts(1, |one| one.ok), counts(0, |one| one.filled.saturating_sub(one.ok)));
    ensure!(ok.iter().copied().eq(1..=CALLERS / 2), "those that are ok counted {ok:?}");
    ensure!(others.iter().copied().eq(1..=CALLERS / 2), "the others counted {others:?}");
    Ok(())
}

pub(super) async fn a_row_that_has_enough_says_so_on_every_retry(subject: &Subject) -> Verdict {
    let (table, key) = (&subject.backend.table, subject.fresh_key());
    for (slot, ok) in [(0, false), (3, true), (1, true)] {
        table.arrive(&key, subject.counted(slot, 4, ok)).await?;
    }
    let mut slots: BTreeMap<u32, Bytes> = [0, 1, 3].map(|slot| (slot, slot.to_string().into())).into();
    for (slot, expected) in [(1, (3, 2)), (0, (3, 2)), (2, (4, 3)), (1, (4, 3))] {
        let arrived = table.arrive(&key, subject.counted(slot, 4, true)).await?;
        let counts = (arrived.filled, arrived.ok);
        ensure!(counts == expected, "slot {slot} got {arrived:?}, not {expected:?}");
        slots.entry(slot).or_insert_with(|| slot.to_string().into());
        let row = arrived.row.or(table.get(&key).await?);
        ensure!(content(row.clone()) == Some((None, slots.clone())), "the row was {row:?}");
    }
    Ok(())
}

pub(super) async fn a_row_with_a_body_is_closed_to_those_that_want_an_open_one(subject: &Subject) -> Verdict {
    let (table, key) = (&subject.backend.table, subject.fresh_key());
    let open =
        |slot, value: &'static str| Arrival { mode: ArrivalMode::IfOpen, ..subject.arrival(slot, 3, value) };
    let arrived = table.arrive(&key, open(1, "in")).await?;
    ensure!(arrived.fresh && !arrived.closed, "a row that is not there is open, it got {arrived:?}");
    table.create(&key, subject.row("sealed")).await?;
    let late = table.arrive(&key, open(2, "late")).await?;
    ensure!(late.closed && !late.fresh, "an arrival at a sealed row got {late:?}");
    let again = table.arrive(&key, open(1, "again")).await?;
    ensure!(!again.closed && !again.fresh, "a repetition of what is in got {again:?}");
    let found = content(table.get(&key).await?);
    let slots = BTreeMap::from([(1, Bytes::from("in"))]);
    ensure!(found == Some((Some("sealed".into()), slots)), "then read {found:?}");
    let any = table.arrive(&key, subject.arrival(2, 3, "any")).await?;
    ensure!(any.fresh && !any.closed && any.filled == 2, "one that takes any row got {any:?}");
    Ok(())
}

pub(super) async fn a_full_row_is_closed_to_those_that_want_an_open_one(subject: &Subject) -> Verdict {
    let (table, key) = (&subject.backend.table, subject.fresh_key());
    let open =
        |slot, value: &'static str| Arrival { mode: ArrivalMode::IfOpen, ..subject.arrival(slot, 2, value) };
    for (slot, filled) in [(7, 1), (u32::MAX, 2)] {
        let arrived = table.arrive(&key, open(slot, "in")).await?;
        ensure!(arrived.fresh && arrived.filled == filled, "slot {slot} got {arrived:?}, not {filled}");
    }
    let late = table.arrive(&key, open(8, "late")).await?;
    ensure!(late.closed && !late.fresh, "an arrival at a full row got {late:?}");
    let again = table.arrive(&key, open(7, "again")).await?;
    ensure!(!again.closed && !again.fresh && again.filled == 2, "a repetition got {again:?}");
    let slots = BTreeMap::from([(7, Bytes::from("in")), (u32::MAX, Bytes::from("in"))]);
    let found = content(table.get(&key).await?);
    ensure!(found == Some((None, slots)), "then read {found:?}");
    Ok(())
}

pub(super) async fn as_many_as_fit_of_many_arrivals_get_into_an_open_row(subject: &Subject) -> Verdict {
    const SIZE: u32 = 8;
    let key = subject.fresh_key();
    let arrived = concurrently(CALLERS, |caller| {
        let arrival =
            Arrival { mode: ArrivalMode::IfOpen, ..subject.arrival(caller, SIZE, caller.to_string()) };
        let (table, key) = (subject.backend.table.clone(), key.clone());
        async move { table.arrive(&key, arrival).await }
    })
    .await?;
    let got_in = (0..).zip(&arrived).filter(|(_, arrived)| arrived.fresh);
    let slots: BTreeMap<u32, Bytes> = got_in.map(|(slot, _)| (slot, slot.to_string().into())).collect();
    ensure!(slots.len() == SIZE as usize, "{} got into a row of {SIZE}", slots.len());
    ensure!(arrived.iter().all(|arrived| arrived.fresh != arrived.closed), "some got in and did not");
    let last = arrived.iter().filter(|arrived| arrived.fresh && arrived.filled == SIZE).count();
    ensure!(last == 1, "{last} of them made the row full");
    let found = content(subject.backend.table.get(&key).await?);
    ensure!(found == Some((None, slots)), "then read {found:?}");
    Ok(())
}

pub(super) async fn several_slots_are_filled_together_or_not_at_all(subject: &Subject) -> Verdict {
    let (table, key) = (&subject.backend.table, subject.fresh_key());
    // The slots, whether this arrival filled them, and how many slots are filled after it.
    let arrivals = [
        (vec![3, 0, 7], true, 3),
        (vec![3, 0, 7], false, 3),
        (vec![1, 2, 0], false, 3),
        (vec![7, 1], false, 3),
        (vec![1], true, 4),
        (vec![2, 4], true, 6),
        (vec![5, 6], true, 8),
        (vec![5, 6], false, 8),
        (vec![3], false, 8),
    ];
    let mut slots = BTreeMap::new();
    for (together, fresh, filled) in arrivals {
        let arrived = table.arrive(&key, subject.together(together.clone(), 8)).await?;
        ensure!(
            (arrived.fresh, arrived.filled) == (fresh, filled),
            "{together:?} got {arrived:?}, not {fresh} and {filled}"
        );
        if fresh {
            slots.extend(together.iter().map(|slot| (*slot, Bytes::from(slot.to_string()))));
        }
        let row = match arrived.row {
            Some(row) => Some(row),
            None => table.get(&key).await?,
        };
        ensure!(
            content(row.clone()) == Some((None, slots.clone())),
            "after {together:?} the row was {row:?}"
        );
    }
    Ok(())
}

pub(super) async fn slots_that_overlap_are_filled_by_one_arrival(subject: &Subject) -> Verdict {
    let key = subject.fresh_key();
    // Each caller fills a slot of its own, and one slot that all of them want.
    let arrived = concurrently(CALLERS, |caller| {
        let (table, key) = (subject.backend.table.clone(), key.clone());
        let arrival = subject.together([caller + 1, 0], CALLERS + 1);
        async move { table.arrive(&key, arrival).await }
    })
    .await?;
    let fresh = arrived.iter().filter(|one| one.fresh).count();
    ensure!(fresh == 1, "{fresh} arrivals were told that they filled the same slot");
    ensure!(arrived.iter().all(|one| one.filled == 2), "they counted {arrived:?}");
    let slots = subject.backend.table.get(&key).await?.map_or(0, |row| row.slots.len());
    ensure!(slots == 2, "{slots} slots are filled");
    Ok(())
}

pub(super) async fn as_many_slots_are_filled_at_once_as_the_provider_says(subject: &Subject) -> Verdict {
    let (table, key) = (&subject.backend.table, subject.fresh_key());
    let most = subject.backend.provider.limits().slots_per_write;
    // Join rows have no longer slot names.
    let arrived = table.arrive(&key, subject.together(128 - most..128, most)).await?;
    ensure!(arrived.fresh && arrived.filled == most, "{most} slots got {arrived:?}");
    Ok(())
}
