//! Expressions of the type `u64`: most of the grammar.

use super::Form;

pub(super) const NUMBERS: &[Form] = &[
    (14, "call", "double(#n).await"),
    (10, "call", "add(#n, #n).await"),
    (5, "`?` on a call", "strict(#n).await#q"),
    (1, "`?`", "#m.ok_or(String::from(\"nothing\"))#q"),
    (1, "failure that is caught", "catch(double(#n)).await.unwrap_or(3)"),
    // Operators.
    (2, "operators", "((#n + #n) % 1000)"),
    (1, "operators", "((#n * #n) % 1000)"),
    (1, "operators", "(#n ^ #n)"),
    (1, "operators", "(#n as u8 as u64)"),
    (1, "operators", "u64::from(#c)"),
    (1, "method with a value", "#n.min(#n)"),
    (1, "method with a value", "#n.abs_diff(#n)"),
    (1, "method with a value", "#m.unwrap_or(#n)"),
    (1, "parts", "(#n, #n).1"),
    (1, "parts", "[#n, #n, #d][#N as usize % 3]"),
    (1, "parts", "(Pair { right: #n, left: #n }).left"),
    // Blocks in operands.
    (1, "block", "{ ‹block #b› }"),
    (2, "if in an operand", "if #c { ‹if #n› } else { ‹if #b› }"),
    (1, "match in an operand", "match #m { ‹match Some(@a) => { ~an #b }› None => 5 }"),
    (1, "way out of an operand", "add(#n, if #c { #r } else { #n }).await"),
    (
        1,
        "way out of an operand",
        "{ let mut turns = 0_u64; loop { turns += 1; let y = add(turns, if turns > 2 { break turns + 7 } else { 1 }).await; \
         if y > ‹head #n› { break y; } } }",
    ),
    // Order of evaluation.
    (
        1,
        "operands in order",
        "{ let mut count = #n; add(count, { count += 1; double(count).await }).await + count }",
    ),
    (
        1,
        "operands in order",
        "{ let mut count = #n; let all = (count, { count += 2; add(count, 1).await }, count); (all.0 * 4 + all.1 * 2 + all.2) % 1000 }",
    ),
    (
        1,
        "operands in order",
        "{ let mut count = #n; let all = [count, { count *= 2; double(count).await }, count]; (all[0] + 2 * all[1] + 3 * all[2]) % 1000 }",
    ),
    (
        1,
        "operands in order",
        "{ let mut count = #n; (count + { count += 1; double(count).await } * count) % 1000 }",
    ),
    (
        1,
        "operands in order",
        "{ let mut count = #n; let pair = Pair { right: tick(&mut count), left: double(tick(&mut count)).await }; (pair.left * 3 + pair.right) % 1000 }",
    ),
    (
        1,
        "operands in order",
        "{ let mut count = #n; (tick(&mut count) * 10 + double(tick(&mut count)).await + tick(&mut count)) % 1000 }",
    ),
    (
        1,
        "operands in order",
        "{ let mut all = #l; let y = all.len().max({ all.push(1); double(all.len() as u64).await as usize }); (y + all.len()) as u64 }",
    ),
    (
        1,
        "operands in order",
        "{ let all = [3, 1, #n]; let mut at = 0_usize; (all[at] + { at = 1; double(all[at]).await } + all[at]) % 1000 }",
    ),
    (
        1,
        "operands in order",
        "{ let mut text = #t; let both = text.clone() + &{ text.push('x'); shout(text.clone()).await }; (both.len() * 3 + text.len()) as u64 }",
    ),
    (
        1,
        "lazy operators",
        "{ let mut count = #n % 4; let holds = tick(&mut count) > 2 && double(tick(&mut count)).await > 5 || tick(&mut count) > 4; count * 10 + u64::from(holds) }",
    ),
    (
        1,
        "assignment in order",
        "{ let mut count = #n; count += { count += 5; double(count).await }; count % 1000 }",
    ),
    (
        1,
        "assignment in order",
        "{ let mut all = vec![1, 2, #n]; let mut at = 0_usize; all[{ at += 1; at }] = add(at as u64, 1).await; (all[at] * 3 + all[0]) % 1000 }",
    ),
    (
        1,
        "assignment in order",
        "{ let mut all = [1, 2, #n]; let mut at = 0_usize; all[at] += { at += 1; double(at as u64).await }; (all[0] * 3 + all[1]) % 1000 }",
    ),
    (
        1,
        "match in order",
        "{ let mut count = #n; match (tick(&mut count), double(tick(&mut count)).await) { (one, other) if one < other => other - one, (one, _) => one + count % 3 } }",
    ),
    (
        1,
        "range in order",
        "{ let (mut count, mut sum) = (#n % 3, 0_u64); for i in tick(&mut count)..tick(&mut count) + 2 { sum += add(i, count).await; } sum % 1000 }",
    ),
    (
        1,
        "comparison in order",
        "{ let mut pair = Pair { left: #n, right: 1 }; u64::from(pair.left == double(pair.more()).await) + pair.left % 1000 }",
    ),
    (
        1,
        "method in order",
        "{ let mut pair = Pair { left: #n, right: 1 }; (pair.left.min(double(pair.more()).await) + pair.left) % 1000 }",
    ),
    // What is dropped, and when.
    (
        1,
        "let else that borrows",
        "{ let all = std::cell::RefCell::new(#L); let Some(first) = all.borrow().first().copied() else { double(1).await; #r }; \
         all.borrow_mut().push(first); all.into_inner().len() as u64 }",
    ),
    (
        1,
        "let else with a type",
        "{ let Some(mask): Option<u8> = Some(200) else { double(1).await; #r }; u64::from(!mask) }",
    ),
    (
        1,
        "block that holds a lock",
        "{ let one = { let y = double(#n).await; let held = Held::new(); y + held.count() }; (one * 3 + Held::new().count()) % 1000 }",
    ),
    // Patterns.
    (
        1,
        "`ref` pattern",
        "{ let kept = Some(#t); match kept { Some(ref inner) if inner.len() > 3 => inner.len() as u64, Some(inner) => double(inner.len() as u64).await, None => 0 } }",
    ),
    (
        1,
        "`ref mut` pattern",
        "{ let mut pair = (#n, #n); let (ref mut one, other) = pair; *one += other; let y = double(pair.0 % 1000).await; (pair.1 + y) % 1000 }",
    ),
    (
        1,
        "`ref mut` pattern",
        "{ let mut some = #m; if let Some(ref mut inner) = some { *inner += 1; } let y = double(1).await; some.unwrap_or(y) }",
    ),
    (1, "box", "{ let boxed = Box::new(#n); let y = double(*boxed).await; (*boxed + y) % 1000 }"),
    (
        1,
        "box",
        "{ let mut boxed = Box::new((#m, #n)); boxed.1 += 1; match *boxed { (Some(one), _) if one > 3 => double(one).await, (_, other) => other % 1000 } }",
    ),
    (
        1,
        "slice pattern",
        "match #l.as_slice() { [] => 3, [one] => *one, [one, rest @ ..] => rest.len() as u64 + one }",
    ),
    (
        1,
        "reference pattern",
        "{ let all = #l; let mut sum = 0_u64; for &one in &all { sum += one; } sum % 1000 }",
    ),
    // Loops.
    (
        2,
        "for with a sum",
        "{ let mut sum = 0_u64; for @a in 0..#d_u64 { ‹loop ~an sum = (sum + #n) % 1000; #s› } sum }",
    ),
    (
        1,
        "for with a sum",
        "{ let mut sum = 0; for @a in (0..4_u64).rev() { ‹loop ~an sum += #n; if sum > 90 { break; }› } sum }",
    ),
    (
        1,
        "for over a stepped range",
        "{ let mut sum = 0_u64; for @a in (0..20_u64).step_by(7) { ‹loop ~an sum = (sum + #n) % 1000; #s› } sum }",
    ),
    (
        1,
        "for over a range without an end",
        "{ let mut sum = 0_u64; for @a in 0_u64.. { if @a > 2 { break; } ‹loop ~an sum = (sum + #n) % 1000; #s› } sum }",
    ),
    (
        1,
        "for over a closed range",
        "{ let mut sum = 0_u64; for @a in 1..=3_u64 { ‹loop ~an sum = (sum + #n) % 1000; #s› } sum }",
    ),
    // The fourth element always fails.
    (
        1,
        "for over made elements",
        "{ let mut sum = 0_u64; for @a in (0..9_u64).map(|n| 12 / (3 - n)) { if @a > 6 { break; } ‹loop ~an sum = (sum + #n) % 1000; #s› } sum }",
    ),
    (
        1,
        "for over made elements",
        "{ let mut sum = 0_u64; for @a in (0_u64..).map(|n| 2 * n).take(9) { if @a > 6 { break; } ‹loop ~an sum = (sum + #n) % 1000; #s› } sum }",
    ),
    (
        1,
        "for over enumerated elements",
        "{ let mut sum = 0_u64; for (at, @a) in #l.into_iter().enumerate() { ‹loop ~an sum = (sum + at as u64 * #n) % 1000; #s› } sum }",
    ),
    (
        1,
        "for over a zip",
        "{ let mut sum = 0_u64; for (@a, @b) in #l.into_iter().zip(#L) { ‹loop ~an ~bn sum = (sum + #n) % 1000; #s› } sum }",
    ),
    (
        1,
        "for over a drain",
        "{ let (mut all, mut sum) = (#l, 0_u64); for @a in all.drain(..all.len() / 2) { ‹loop ~an sum = (sum + #n) % 1000;› } sum + all.len() as u64 }",
    ),
    (
        1,
        "for over chars",
        "{ let mut sum = 0_u64; for letter in #t.chars().take(3) { ‹loop sum = (sum + #n * (letter as u64 % 10)) % 1000;› } sum }",
    ),
    (
        1,
        "for over a map",
        "{ let mut sum = 0_u64; for (key, @a) in BTreeMap::from([(3_u8, #n), (1, #n)]) { ‹loop ~an sum = (sum + key as u64 * #n) % 1000; #s› } sum }",
    ),
    (
        1,
        "for over chunks",
        "{ let mut sum = 0_u64; for part in #l.chunks(2).map(<[u64]>::to_vec) { ‹loop sum = (sum + part.len() as u64 * #n) % 1000;› } sum }",
    ),
    (
        1,
        "for that changes a list",
        "{ let mut all = #l; for one in all.iter_mut() { *one += 1; } let y = double(1).await; (all.iter().sum::<u64>() + y) % 1000 }",
    ),
    (
        1,
        "for that changes a list",
        "{ let mut all = #l; let made: Vec<u64> = all.iter_mut().map(|one| { *one += 1; *one }).collect(); let mut sum = 0_u64; for @a in made { ‹loop ~an sum = (sum + #n) % 1000;› } sum + all.len() as u64 }",
    ),
    (2, "while", "{ let mut turns = 0_u64; while turns < 3 && ‹head #c› { ‹loop turns += 1; #s› } turns }"),
    (
        1,
        "while let",
        "{ let (mut more, mut sum) = (#m.map(|n| n % 4), 0_u64); while let Some(@a) = more { ‹loop ~an more = @a.checked_sub(1); sum = (sum + #n) % 1000; #s› } sum }",
    ),
    (
        1,
        "while let pop",
        "{ let (mut all, mut sum) = (#l, 0_u64); while let Some(@a) = all.pop() { ‹loop ~an sum = (sum + #n) % 1000; #s› } sum }",
    ),
    (
        1,
        "while let next",
        "{ let (mut range, mut sum) = (0..4_u64, 0_u64); while let Some(@a) = range.next() { ‹loop ~an sum = (sum + #n) % 1000; #s› } sum }",
    ),
    (
        2,
        "loop with a value",
        "{ let mut turns = #n % 5; loop { ‹valued turns += 1; if turns > 6 { break turns + #n; } #s› } }",
    ),
    (
        1,
        "labelled loops",
        "{ let mut steps = #n % 10; 'outer: for i in 0..3_u64 { for j in 0..3_u64 { ‹loop steps += 1; #s if j > i || #c { continue 'outer; }› } } steps }",
    ),
    (
        1,
        "labelled loops",
        "{ let mut steps = #n % 10; 'outer: loop { steps += 1; for j in 0..3_u64 { ‹loop steps += 1; if steps > 15 { break 'outer; } #s› } } steps }",
    ),
    (1, "labelled block", "'block: { if ‹head #c› { break 'block ‹head #n›; } ‹head #b› }"),
    // Branches.
    (2, "join", "{ let (one, other) = join!(async { ‹join #b› }, double(‹args #n›)); (one + other) % 1000 }"),
    (
        1,
        "join in a join",
        "{ let (one, (other, last)) = join!(async { ‹join #n› }, async { join!(double(#n), async { ‹join #b› }) }); (one + other + last) % 1000 }",
    ),
    (
        1,
        "join and `?`",
        "match try_join!(strict(#n), async { ‹try #s Ok::<u64, String>(#n)› }) { Ok((one, other)) => (one + other) % 1000, Err(text) => text.len() as u64 }",
    ),
    (
        2,
        "fan out and `?`",
        "match try_fan_out(#l, async |@a| { ‹try ~an #s Ok::<u64, String>(#n)› }).await { Ok(all) => all.len() as u64, Err(text) => text.len() as u64 }",
    ),
    (
        1,
        "fan out to nothing",
        "(fan_out(#l, async |i| ping(i).await.ok()).await.into_iter().filter(|one| one.is_some()).count() as u64)",
    ),
    (1, "sum", "(#l.iter().sum::<u64>() % 1000)"),
    (1, "sum", "(#l.len() as u64)"),
    // Waits, and calls with a time limit. Tickets for a `String` are never answered.
    (1, "call in time", "catch(add(#n, #n)).within(\"1 day\").await.unwrap_or(3)"),
    (1, "answer", "{ let (ticket, answer) = callback::<u64>(); send(vec![ticket]).await + answer.await }"),
    (
        1,
        "answer",
        "{ let asked = callback::<u64>(); let sent = send(vec![asked.0]).await; \
         if #c { sent } else { asked.1.within(\"1 day\").await.unwrap_or(#n) } }",
    ),
    (
        1,
        "some of several answers",
        "{ let (tickets, answers) = callbacks::<u64>(3); send(tickets).await + answers.first(2).await.len() as u64 }",
    ),
    (
        1,
        "answer that does not come",
        "{ let (ticket, answer) = callback::<String>(); _ = send(vec![ticket]).await; \
         match answer.within(\"10m\").await { Ok(text) => text.len() as u64, Err(TimedOut) => { ‹match #b› } } }",
    ),
    // Children. One with an input over 999 sleeps for a day before its call.
    (1, "child", "child::<Twice>(#n % 1000).await"),
    (1, "child", "catch(child::<Twice>(#n % 1000)).within(\"1 day\").await.unwrap_or(3)"),
    (1, "child that is cancelled", "catch(child::<Twice>(#n + 1000)).within(\"5h\").await.unwrap_or(#n)"),
    (1, "detached run", "{ let at = #n % 1000; child::<Twice>(at).detach(format!(\"run {at}\")).await; at }"),
    // Messages. Five are sent at the start, and no more.
    (2, "message", "inbox.next().within(\"1 day\").await.unwrap_or(#n)"),
    (1, "message", "{ sleep(\"5h\").await; inbox.next_or_close().await.unwrap_or(0) }"),
    (
        1,
        "select on a topic",
        "(select! { y = inbox.next(), if ‹condition #C› => { let @a = y; ‹match ~an #b› } () = sleep(\"5h\") => 0 })",
    ),
    // Iterators and closures.
    (
        1,
        "iterators",
        "#l.into_iter().map(‹closure |@a: u64| ~an #N›).fold(0_u64, |all, one| (all + one) % 1000)",
    ),
    (1, "iterators", "#l.iter().zip(#L.iter().rev()).map(|(one, other)| one * other % 10).sum::<u64>()"),
    (1, "iterators", "(#t.chars().filter(|letter| letter.is_ascii_digit()).count() as u64)"),
    (1, "iterators", "(#l.windows(2).filter(|pair| pair[0] < pair[1]).count() as u64)"),
    (1, "closure", "(‹closure |@a: u64| ~an #N›)(‹args #n›)"),
    (
        1,
        "closure that captures",
        "{ let part = #n; let scaled = ‹closure |@a: u64| ~an (#N + part) % 1000›; scaled(‹args #N›) + scaled(part) }",
    ),
    (
        1,
        "closure that changes",
        "{ let mut count = #n; let mut more = |n: u64| { count += n; count % 1000 }; let one = more(1) + more(#N); let y = double(one).await; (count + y) % 1000 }",
    ),
    (1, "closure that moves", "{ let text = #t; let size = move || text.len() as u64; size() * 2 }"),
    // Macros of the user.
    (1, "user's macro, lazy", "or_else!(#M, #N)"),
    (1, "user's macro, once", "once!(#N)"),
    (1, "user's macro, twice", "twice!(#N)"),
    (1, "user's macro that declares", "‹block with!(@a = #N, ~an #N)›"),
    (
        1,
        "user's macro that changes",
        "{ let mut count = #n; bump!(count by #N); let y = double(count).await; bump!(count by 1); (count + y) % 1000 }",
    ),
    (
        1,
        "user's macro with a loop",
        "{ let mut all = vec![#n]; each!(one in #L => all.push(one + 1)); all.len() as u64 + double(1).await }",
    ),
    // This `break` belongs to the macro's loop.
    (
        1,
        "user's macro with a jump",
        "{ let mut turns = #N % 4; for _ in 0..2 { times!(6, { turns += 1; if turns % 3 == 0 { break; } }); } turns }",
    ),
    (1, "user's macro of a name", "{ let @a = #n; named!(@a).len() as u64 }"),
    (1, "macro of values", "vec![#n, #n][1]"),
    (
        1,
        "`assert!`",
        "{ let value = #n; assert!(value < 9999, \"{value}\"); assert_eq!(double(value).await, 2 * value % 1000, \"{value}\"); value }",
    ),
    (
        1,
        "`write!`",
        "{ let mut text = String::new(); write!(text, \"{}-{}\", ‹args #n, #n›).unwrap(); text.len() as u64 }",
    ),
    (1, "`format!`", "(format!(\"{}{:>4}\", ‹args #n, #n›).len() as u64)"),
    // Items in blocks.
    (1, "constant that hides another", "{ const LIMIT: u64 = #d; (LIMIT + #N) % 1000 }"),
    (1, "constant in a block", "{ const STEP@z: u64 = #d; (double(#n).await + STEP@z) % 1000 }"),
    (
        1,
        "static in a block",
        "{ static BASE@z: [u64; 2] = [#d, 3]; (add(BASE@z[0], #n).await + BASE@z[1]) % 1000 }",
    ),
    (1, "function in a block", "{ fn half@z(n: u64) -> u64 { n / 2 } half@z(double(#n).await) + half@z(9) }"),
    (
        1,
        "struct in a block",
        "{ struct Size@z(u64); impl Size@z { fn whole(&self) -> u64 { self.0 + 1 } } let size = Size@z(#n); let whole = size.whole(); (whole + double(1).await) % 1000 }",
    ),
    (
        1,
        "struct in a block",
        "{ #[derive(Clone, Serialize, Deserialize)] #[serde(crate = \"jointlambda_grammar::serde\")] struct Size@z { inner: u64 } let size = Size@z { inner: #n }; let y = double(1).await; (size.inner + y) % 1000 }",
    ),
    (
        1,
        "enum in a block",
        "{ enum Way@z { Left, Right(u64) } use Way@z::{Left as Left@z, Right as Right@z}; let way = if #C { Left@z } else { Right@z(#N) }; match way { Left@z => double(1).await, Right@z(n) => n } }",
    ),
    (1, "use in a block", "{ use std::cmp::max as most@z; most@z(double(#n).await, #d) }"),
    (
        1,
        "type in a block",
        "{ type Many@z = Vec<u64>; let all: Many@z = #l; all.len() as u64 + double(2).await }",
    ),
    (
        1,
        "trait in a block",
        "{ trait Twice@z { fn twice@z(&self) -> u64; } impl Twice@z for u64 { fn twice@z(&self) -> u64 { 2 * *self % 1000 } } double(#n).await.twice@z() }",
    ),
    // Moves and borrows.
    (
        1,
        "partly moved",
        "{ let both = (#l, #t); let first = both.0; let y = double(first.len() as u64).await; y + both.1.len() as u64 }",
    ),
    (
        1,
        "partly moved",
        "{ let both = (#l, #t); let size = shout(both.1).await.len(); let (first, _) = both; (first.len() + size) as u64 }",
    ),
    (
        1,
        "partly moved",
        "{ let both = (#m, (#l, #t)); let y = if let (Some(one), (rest, _)) = both { add(one, rest.len() as u64).await } else { 2 }; \
         (y + both.1.1.len() as u64) % 1000 }",
    ),
    (
        1,
        "partly moved, and changed",
        "{ let mut both = (#l, #n); both.1 += 1; let all = fan_out(both.0, async |i| double(i).await).await; (both.1 + all.len() as u64) % 1000 }",
    ),
    (
        1,
        "moved and given again",
        "{ let mut all = #l; if #c { drop(all); all = vec![#n]; } let y = double(1).await; all.len() as u64 + y }",
    ),
    (
        1,
        "taken",
        "{ let mut all = #l; let taken = std::mem::take(&mut all); let y = double(all.len() as u64).await; y + taken.len() as u64 }",
    ),
    (
        1,
        "taken",
        "{ let mut some = #m; let first = some.take(); let y = double(1).await; first.unwrap_or(2) + some.unwrap_or(y) }",
    ),
    (
        1,
        "swapped",
        "{ let (mut one, mut other) = (#n, #n); std::mem::swap(&mut one, &mut other); let y = double(one).await; (one * 3 + other + y) % 1000 }",
    ),
    (
        1,
        "borrowed before a call",
        "{ let mut all = #l; let last = all.last_mut(); if let Some(last) = last { *last += 1; } let y = double(1).await; (all.iter().sum::<u64>() + y) % 1000 }",
    ),
    (
        1,
        "borrowed before a call",
        "{ let all = #l; let first = all.first(); let size = first.copied().unwrap_or(#N); let y = double(size).await; (all.len() as u64 + y) % 1000 }",
    ),
    (
        1,
        "borrowed before a call",
        "{ let mut all = #l; let more = &mut all; more.push(#N); more.push(4); all.len() as u64 + double(1).await }",
    ),
    (
        1,
        "borrowed before a call",
        "{ let text = #t; let part = text.get(1..).unwrap_or_default(); let size = part.len() as u64; add(size, 1).await + text.len() as u64 }",
    ),
    (
        1,
        "changed while it is shared",
        "{ let cell = std::cell::Cell::new(#n); cell.set(cell.get() + 1); cell.get() % 1000 }",
    ),
    (
        1,
        "changed while it is shared",
        "{ let all = std::cell::RefCell::new(#l); all.borrow_mut().push(1); let all = all.into_inner(); all.len() as u64 + double(1).await }",
    ),
    // Shapes of values.
    (2, "value that travels", "{ let kept: #y = #k; let y = double(#n).await; (seen(&kept) + y) % 1000 }"),
    (2, "value that travels", "seen(&keep@k(#k).await)"),
    (
        1,
        "value that travels",
        "{ let kept: #y = #k; let all = fan_out(0..2_u64, async |i| if double(i).await > 0 { Some(kept.clone()) } else { None }).await; seen(&all) }",
    ),
    (
        1,
        "borrow across a call",
        "{ let all = #L; let first = all.first(); let y = double(1).await; first.copied().unwrap_or(y) }",
    ),
    (
        1,
        "borrow across a call",
        "{ let text = #T; let part = text.as_str(); let y = double(1).await; part.len() as u64 + y }",
    ),
    (
        1,
        "borrow across a call",
        "{ let all = #L; let mut sum = 0_u64; for one in &all { sum += double(*one).await; } (sum % 1000) }",
    ),
    (
        1,
        "borrow across a call",
        "{ let all = #L; let [first, ..] = &all[..] else { #r }; let y = double(1).await; first + y }",
    ),
    (1, "borrowed arguments", "measure(&#T, &#L).await"),
    (
        1,
        "borrowed arguments",
        "{ let (text, all) = (#T, #L); measure(&text, &all[..]).await + measure(\"ab\", &all).await }",
    ),
    (
        1,
        "loop over borrows",
        "{ let (all, mut sum) = ([#T, #T], 0_u64); for (at, text) in all.iter().enumerate() \
         { sum += measure(text, &[at as u64]).await; } sum }",
    ),
    (
        1,
        "error of any type",
        "match risky(#n).await.context(\"halve\") { Ok(half) => half, Err(error) => seen(&format!(\"{error:#}\")) }",
    ),
    (
        1,
        "error of any type",
        "{ let half = risky(#N).await; let y = double(#N).await; \
         half.unwrap_or_else(|error| y + error.to_string().len() as u64) }",
    ),
    (
        1,
        "error of any type",
        "{ async fn part@z(x: u64) -> anyhow::Result<u64> { ensure!(x != 4, \"four\"); \
         if x > 90 { bail!(\"{x}\") } Ok(risky(x).await.context(\"first\")? + 1) } \
         part@z(#N).await.unwrap_or_else(|error| seen(&format!(\"{error:?}\"))) }",
    ),
    (
        3,
        "subroutine",
        "{ async fn part@z(@a: u64) -> u64 { ‹subroutine ~an let y = double(@a).await; #s (y + #n) % 1000› } part@z(#n).await }",
    ),
    (
        1,
        "subroutine",
        "{ async fn part@z(mut @a: u64) -> Result<u64, String> { ‹fallible ~an+ @a = strict(@a).await?; #s Ok(#n)› } \
         part@z(#n).await.unwrap_or(3) + part@z(#N).await.unwrap_or(4) }",
    ),
    (
        1,
        "subroutine that changes",
        "{ async fn part@z(all: &mut Vec<u64>, text: &str) { all.push(measure(text, all).await); \
         let (one, other) = join!(measure(\"c\", all), double(all[0])); all.push(seen(&format!(\"{:?}{one}\", all)) + other); \
         all.push(measured(text, all)); } \
         let mut all = #L; part@z(&mut all, &#T).await; part@z(&mut all, \"b\").await; seen(&all) }",
    ),
    // A fault delays a run by minutes, so branches that end hours apart have the same winner in every run. The sleep
    // after a race gives its loser the time for a call that it must not make.
    (
        1,
        "race",
        "{ let at = #N; let y = race!(async { sleep(\"3h\").await; Ok::<u64, ()>(double(at).await) }, \
         async { let y = add(at, 1).await; sleep(\"6h\").await; Ok(add(y, 2).await) }); sleep(\"4h\").await; y.unwrap_or(0) }",
    ),
    (
        1,
        "race",
        "{ let at = #N; let y = first_ok(1, [3_u64, 6], async |hours| { sleep(Duration::from_hours(hours)).await; \
         Ok::<u64, ()>(add(at, hours).await) }).await; sleep(\"4h\").await; y.map_or(0, |all| all[0]) }",
    ),
    (
        1,
        "race in a race",
        "{ let at = #N; let y = select! { () = sleep(\"3h\") => 1, \
         y = async { select! { () = sleep(\"5h\") => add(at, 5).await, () = sleep(\"6h\") => add(at, 6).await } } => y }; \
         sleep(\"4h\").await; y }",
    ),
    (
        2,
        "select",
        "{ let at = #N; select! { y = double(at) => { let @a = y; ‹match ~an #b› } () = sleep(\"3h\") => 0 } }",
    ),
    (
        1,
        "select",
        "{ let at = #N; select! { Some(y) = maybe(at), if ‹condition #C› => y, () = sleep(\"3h\") => #n } }",
    ),
    (
        1,
        "select with a borrow",
        // A call comes first. A branch that waits for its turn makes a ticket before that call early, and the test would
        // answer it before it is sent.
        "{ let mut sum = double(#N).await; let (ticket, mut stop) = callback::<bool>(); send(vec![ticket]).await; \
         loop { select! { _ = &mut stop => break, () = sleep(\"2h\") => sum = add(sum, 1).await } } sum }",
    ),
];
