//! Expressions of the type `u64` that the macro inlines or rewrites: methods, generic subroutines, `async` blocks and
//! `join_all`. Also branches that share variables or topics, and runs that are addressed by their keys.

use super::Form;

pub(super) const INLINED: &[Form] = &[
    // Methods.
    (
        3,
        "async method",
        "{ mod part { #[derive(Debug, Serialize, Deserialize)] #[serde(crate = \"jointlambda_grammar::serde\")] struct Tally@z(u64, Vec<u64>); \
         impl Tally@z { async fn step@z(&mut self, @a: u64) -> u64 { ‹subroutine ~an self.0 += double(@a).await; #s self.1.push(@a); #n› } \
         async fn end@z(self) -> u64 { measure(\"end\", &self.1).await + self.0 } } } \
         let mut tally = Tally@z(#N, #l); let y = tally.step@z(‹args #N›).await; (seen(&tally) + y + tally.end@z().await) % 1000 }",
    ),
    (
        1,
        "async method",
        "{ mod part { #[derive(Debug, Serialize, Deserialize)] #[serde(crate = \"jointlambda_grammar::serde\")] struct Tally@z(u64); \
         impl Tally@z { async fn step(&mut self) -> Result<u64, String> { ‹fallible self.0 += 1; self.0 = strict(self.0).await?; #s Ok(#n)› } } } \
         let mut all = vec![Tally@z(#n), Tally@z(69)]; \
         for at in 0..3 { if Tally@z::step(&mut all[at % 2]).await.is_err() { break; } } seen(&all) }",
    ),
    (
        1,
        "async method",
        "{ mod part { trait Size@z { async fn size@z(&self) -> u64; } impl Size@z for Pair { \
         async fn size@z(&self) -> u64 { ‹subroutine let y = add(self.left, #n).await; (y + self.right) % 1000› } } } \
         let pair = Pair { left: #n, right: #N }; let (one, other) = join!(pair.size@z(), double(pair.left)); (one + other) % 1000 }",
    ),
    // Generic subroutines.
    (
        4,
        "generic subroutine",
        "{ async fn part@z<T: std::fmt::Debug + 'static>(kept: T, @a: u64) -> (T, u64) { ‹subroutine ~an let y = add(seen(&kept), #n).await; #s (kept, y)› } \
         let (kept, y) = part@z::<#y>(#k, #N).await; (seen(&kept) + part@z(#T, y).await.1) % 1000 }",
    ),
    (
        1,
        "generic subroutine",
        "{ async fn part@z<T: TryFrom<u64>>(@a: impl Into<u64>) -> Option<T> { T::try_from(double(@a.into()).await).ok() } \
         let small = part@z::<u8>(#n).await; let large: Option<i64> = part@z(#N as u8).await; seen(&(small, large)) }",
    ),
    (
        1,
        "generic subroutine",
        "{ async fn part@z(mut probe: impl AsyncFnMut(u64) -> u64, is_done: impl Fn(u64) -> bool) -> u64 { \
         for turn in 0..3 { let y = probe(turn).await; if is_done(y) { return y; } } 7 } \
         let (mut turns, least) = (0_u64, #N); let y = part@z(async |turn| { turns += 1; add(turn, turns).await }, |y| y > least).await; y + turns }",
    ),
    // Blocks.
    (
        3,
        "try block",
        "match async { ‹fallible_block #s let @a = strict(#n).await?; ~an #s Ok::<u64, String>(#n)› }.await { Ok(y) => y, Err(text) => text.len() as u64 }",
    ),
    (1, "try block", "(async { ‹async #b› }.await)"),
    (2, "`catch` of a block", "catch(async { ‹async #b› }).await.unwrap_or(3)"),
    (
        1,
        "`catch` of a block",
        "{ let mut done = #L; let y = catch(async { for i in 0..4_u64 { done.push(double(i).await); assert!(i != ‹args #N› % 5, \"at {i}\"); } }).await; \
         seen(&(done, y.map_err(|failed| failed.to_string()))) }",
    ),
    (
        1,
        "`catch` of a block",
        "{ async fn part@z(sum: &mut u64) { loop { *sum += double(*sum + 1).await; assert!(*sum < 50); } } \
         let mut sum = #n; u64::from(catch(part@z(&mut sum)).await.is_ok()) + sum % 1000 }",
    ),
    // Branches.
    (
        2,
        "`join_all`",
        "seen(&join_all(#l.into_iter().map(|@a| async move { add(@a, 1).await + double(@a).await })).await)",
    ),
    (
        1,
        "`join_all`",
        "{ let all = #l; let calls = all.iter().map(|&i| maybe(i)); let all = join_all(calls).await; seen(&all) }",
    ),
    (
        1,
        "`join_all`",
        "seen(&try_join_all([(2_u64, #n), (4, #n)].into_iter().map(|(hours, n)| async move { \
         sleep(Duration::from_hours(hours)).await; strict(n).await })).await)",
    ),
    // As in a race, the branches end hours apart, and a later sleep gives a stopped one the time for a wrong call.
    (
        2,
        "stop at the first `Err`",
        "{ let (one, other) = (#n, #n); let y = try_join!(fail_fast; async { sleep(\"6h\").await; strict(one).await }, \
         async { sleep(\"3h\").await; ping(other).await }); sleep(\"4h\").await; seen(&y) }",
    ),
    (
        2,
        "stop at the first `Err`",
        "{ let at = #n; let y = try_fan_out([6_u64, 2, 4], async |hours| { sleep(Duration::from_hours(hours)).await; \
         ping(at + hours).await }).fail_fast().await; sleep(\"5h\").await; seen(&y) }",
    ),
    // The widths are around the thresholds of `futures`, of a join row on AWS, and of a race.
    (
        1,
        "wide stop at the first `Err`",
        "{ let count = [30, 31, 54, 55, 128, 129][#N as usize % 6]; let y = try_join_all((0..count).map(|at| async move { \
         sleep(if at + 2 == count { \"2h\" } else { \"4h\" }).await; strict(at + 500).await })).await; sleep(\"5h\").await; seen(&y) }",
    ),
    (
        1,
        "stop at the first `Err`, a few at once",
        "{ let count = [3, 54, 55, 129][#N as usize % 4]; let y = try_fan_out(0..count, async |at: u64| { \
         if at == 0 { sleep(\"4h\").await; } if at + 2 == count { strict(500).await?; } Ok::<u64, String>(at) }).at_most(2).fail_fast().await; seen(&y) }",
    ),
    (
        1,
        "buffered stream",
        "seen(&stream::iter(#l).map(|one| double(one)).buffered(2).collect::<Vec<_>>().await)",
    ),
    (
        1,
        "buffered stream",
        "seen(&stream::iter(#l).map(|one| strict(one)).buffer_unordered(1).try_collect::<Vec<_>>().await)",
    ),
    (
        2,
        "futures before their `join!`",
        "{ let one = double(‹args #n›); let other = add(‹args #n›, 1); let (one, other) = join!(one, other); (one + 3 * other) % 1000 }",
    ),
    (
        2,
        "call in a chain",
        "(if let Some(one) = #m && double(one).await > 3 && let Some(other) = maybe(one).await { other } else { #n })",
    ),
    (
        2,
        "loop that changes its list",
        "{ let mut all = #l; for one in &mut all { *one = add(*one, 1).await; if *one > 9 { break; } } seen(&all) }",
    ),
    (
        3,
        "branch that changes a variable",
        "{ let (mut count, mut all) = (#n, #L); let (one, ()) = join!(async { ‹join count += double(#n).await; #s count› }, \
         async { all.push(double(2).await); }); (one + count + seen(&all)) % 1000 }",
    ),
    (
        5,
        "branches with topics of their own",
        "{ let (one, other) = join!(inbox.next().within(\"1 day\"), \
         async { ‹join let y = notes.next().within(\"1 day\").await.unwrap_or(1); add(y, #n).await› }); one.unwrap_or(2) + other }",
    ),
    // In a loop, the key is taken from the second iteration on.
    (
        4,
        "child with a key",
        "catch(child::<Twice>(#n % 1000).key(format!(\"child @z {}\", ‹args #N›))).await.unwrap_or(3)",
    ),
    (
        5,
        "message to a run",
        "{ let at = #n; let (heard, sent) = join!(catch(child::<Listener>(()).key(\"listener @z\")), \
         async { sleep(\"3h\").await; HEARD.send::<Listener>(\"listener @z\", at).await }); seen(&(heard.ok(), sent)) }",
    ),
];
