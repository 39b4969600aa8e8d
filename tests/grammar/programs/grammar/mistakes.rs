//! Code that a distributed run cannot treat like a plain one. It must be refused, or give the right result
//! all the same.

use super::Form;

pub(super) const MISTAKES: &[Form] = &[
    (
        1,
        "mutable borrow across a call",
        "{ let mut all = #L; let more = &mut all; let y = double(1).await; more.push(y); all.len() as u64 }",
    ),
    (
        1,
        "downcast",
        "match risky(#N).await { Ok(half) => half, Err(error) => u64::from(error.is::<String>()) }",
    ),
    (
        1,
        "pinned call",
        "{ let call = double(#N); let mut call = std::pin::pin!(call); select! { y = &mut call => y, () = sleep(\"1 day\") => 0 } }",
    ),
    (2, "hidden function", "{ let double = async |x: u64| x + 1; double(#N).await }"),
    (2, "hidden function", "{ async fn double(x: u64) -> u64 { x + 1 } double(#N).await }"),
    (
        1,
        "hidden function",
        "{ async fn fan_out<F: AsyncFn(u64) -> u64>(all: Vec<u64>, each: F) -> Vec<u64> \
         { let mut made = vec![]; for one in all.into_iter().rev() { made.push(each(one).await); } made } \
         fan_out(vec![1, 7, #N], async |i| double(i).await).await[0] }",
    ),
    (
        1,
        "shared value",
        "{ let cell = std::cell::Cell::new(#N); let y = double(3).await; cell.set(y + 1); cell.get() }",
    ),
    (
        4,
        "shared value",
        "{ let all = std::sync::Mutex::new(vec![]); fan_out(0..3_u64, async |i| { let y = double(i).await; \
         all.lock().unwrap().push(y); }).await; all.into_inner().unwrap().len() as u64 }",
    ),
    (
        1,
        "shared value",
        "{ let sum = std::sync::atomic::AtomicU64::new(#N); for i in 0..3_u64 \
         { sum.fetch_add(double(i).await, std::sync::atomic::Ordering::Relaxed); } sum.into_inner() }",
    ),
    (
        1,
        "shared value",
        "{ let all = std::cell::RefCell::new(#L); let y = double(all.borrow().len() as u64).await; \
         all.borrow_mut().push(y); all.into_inner().len() as u64 }",
    ),
    (
        2,
        "closed range",
        "{ let (mut left, mut sum) = (1..=#N % 4, 0_u64); while let Some(i) = left.next() \
         { sum = double(sum + i).await; if sum > 500 { break; } } sum }",
    ),
    (
        2,
        "list without an end",
        "{ let mut sum = 0_u64; for @a in (0_u64..).map(|n| n * n) { ‹loop ~an sum = (sum + #n) % 1000; \
         if @a > 8 { break; }› } sum }",
    ),
    (
        2,
        "list that changes something",
        "{ let (mut made, mut sum) = (0_u64, 0_u64); for i in (0..5_u64).map(|n| { made += 1; n }) \
         { sum += double(i).await; if sum > 1 { break; } } (made * 100 + sum) % 1000 }",
    ),
    (
        1,
        "list that changes something",
        "{ let mut all = vec![1, 2, #N]; for i in all.iter_mut().map(|one| { *one += 1; *one }) \
         { if double(i).await > 4 { break; } } (all.iter().sum::<u64>() % 1000) }",
    ),
    (
        1,
        "text that grows in place",
        "{ let (mut all, mut at) = (vec![#T, #T], 0_usize); all[at] += &{ at = 1; shout(#T).await }; (all[0].len() * 3 + all[1].len()) as u64 }",
    ),
    (
        1,
        "cell of branches",
        "{ let cell = std::cell::Cell::new(#N); let (one, other) = join!(async { cell.set(7); double(1).await }, double(cell.get())); one + other }",
    ),
    (
        1,
        "trait in a block",
        "({ trait Less { fn count_ones(self) -> u64; } impl Less for Pair { fn count_ones(self) -> u64 { self.left } } \
         double(Pair { left: #N, right: 1 }.count_ones()).await } + u64::from(3_u64.count_ones()))",
    ),
    (3, "call in a user's macro", "or_else!(Some(#N), double(#n).await)"),
    (1, "call in a user's macro", "twice!(double(#N).await)"),
    (1, "call in a user's macro", "with!(total = #N, double(total).await)"),
    (
        1,
        "jump in a user's macro",
        "{ let mut sum = 0_u64; for i in 0..3_u64 { times!(3, { if sum > i { break; } sum += 1; }); sum += double(i).await; } sum }",
    ),
    (1, "call in a message", "{ let value = #n; assert!(value < 9999, \"{}\", double(value).await); value }"),
    (2, "hidden constant beside a call", "({ const LIMIT: u64 = #d; double(#N).await + LIMIT } + LIMIT)"),
    (
        1,
        "hidden function beside a call",
        "({ fn tick(n: &mut u64) -> u64 { *n } double(tick(&mut 4)).await } + tick(&mut 5))",
    ),
    (
        1,
        "branch that changes something",
        "{ let mut count = #N; let y = race!(async { count += 1; sleep(\"6h\").await; strict(1).await }, strict(2)); y.unwrap_or(0) + count }",
    ),
    (
        1,
        "closure across a call",
        "{ let part = #N; let more = |n: u64| n + part; let y = double(1).await; more(y) }",
    ),
    (
        1,
        "user's macro that hides a variable",
        "{ let y = #N; if y > 1 { declare!(y = 1); double(y).await; } double(y).await }",
    ),
    (1, "call in a guard", "match #M { Some(n) if double(n).await > 3 => 1_u64, _ => 2 }"),
    (1, "value that is shared", "{ let all = std::rc::Rc::new(#N); let y = double(1).await; *all + y }"),
    (
        2,
        "user's macro that declares outside",
        "{ declare!(@a = #N); ~an let y = double(@a).await; (@a + y) % 1000 }",
    ),
    (
        2,
        "user's macro that declares outside",
        "({ let @a = #N; ~an let y = { declare!(@a = @a + 1); double(@a).await }; y + @a } % 1000)",
    ),
    (
        3,
        "shared value",
        "{ let cell = std::cell::Cell::new(#N); _ = join!(async { cell.set(double(3).await + 1) }, double(1)); cell.get() }",
    ),
];
