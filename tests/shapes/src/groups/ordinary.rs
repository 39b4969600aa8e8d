//! Ordinary Rust around the calls: names, conditions, macros, patterns and iterators keep their meaning.

shape! {
    chains_of_lets: Chains(0, 3, 4, 5, 9) {
        #[workflow]
        async fn chains(x: u64) -> (u64, u64, u64) {
            let b = 7;
            let o = maybe(x).await;
            let first = if let Some(b) = o && let Some(c) = b.checked_sub(4) { add(b, c).await } else { b };
            let second = if let Some(a) = o && a > 5 && let Some(c) = a.checked_sub(1).filter(|c| c % 2 == 0) {
                c + add(a, c).await
            } else if x > 3 && let Some(d) = o {
                double(d).await + b
            } else {
                first + b
            };
            let mut left = Some(x.min(4));
            let mut turns = 0;
            while let Some(n) = left && let Some(less) = n.checked_sub(1) {
                turns += double(less).await;
                left = Some(less);
            }
            (first, second, turns + b)
        }

        #[function(on = ALI)]
        async fn maybe(x: u64) -> Option<u64> { if x > 3 { Some(x - 1) } else { None } }
    }
}

/// Uses the source text of its argument.
macro_rules! named {
    ($value:ident) => {
        format!("{} is {}", stringify!($value), $value)
    };
}

/// Evaluates the second argument only if the first is `None`.
macro_rules! or_else {
    ($option:expr, $other:expr) => {
        match $option {
            Some(value) => value,
            None => $other,
        }
    };
}

shape! {
    names_in_macros: NamesInMacros(0, 3) {
        use serde_json::json;

        #[workflow]
        async fn names_in_macros(x: u64) -> Result<Vec<String>> {
            let total = double(x).await;
            let total = total + 1;
            let other = json!({ "sum": format!("{total} EUR"), "total": total, "text": "{total}" });
            let total = add(total, 1).await;
            let text = named!(total);
            let least = or_else!(Some(total).filter(|total| *total > 5), Err(Error::new("too small"))?);
            let total = total * 2;
            assert!(total > 0, "{total}");
            Ok(vec![other.to_string(), text, stringify!(total).to_owned(), named!(total), format!("{least}")])
        }
    }
}

shape! {
    constants_in_patterns: ConstantsInPatterns(3, 4) {
        #[expect(non_upper_case_globals, reason = "odd names are what is tried here")]
        const limit: u64 = 6;

        #[workflow]
        #[expect(non_upper_case_globals, reason = "odd names are what is tried here")]
        async fn constants_in_patterns(x: u64) -> u64 {
            const other: u64 = 8;
            let y = double(x).await;
            let a = match y { limit => 1, other => 2, _ => 3 };
            let z = add(y, a).await;
            let b = match z { limit => 10, other => 20, n if n > 100 => 30, _ => 40 };
            let c = match y { limit => add(limit, other).await, other => 7, _ => 0 };
            a + b + c + limit + other
        }
    }
}

shape! {
    lists_made_before_their_turns: Lists(0, 5) {
        #[workflow]
        async fn lists(x: u64) -> (u64, u64, Vec<u64>) {
            let mut last = 0;
            // The 64th would overflow.
            for ms in (0..).take(90).map(|n| 100 * 2_u64.pow(n)) {
                last = add(x, ms).await;
                if last > 500 {
                    break;
                }
            }
            let mut sum = 0;
            for n in 1.. {
                sum += double(n).await;
                if sum > 20 {
                    break;
                }
            }
            let mut ends = vec![];
            for (i, n) in [7, 8].into_iter().zip((0..).step_by(3)) {
                ends.push(add(i, n).await);
            }
            (last, sum, ends)
        }
    }
}

shape! {
    items_at_the_beginning: Items(1, 3) {
        const LIMIT: u64 = 100;

        #[workflow]
        async fn items(x: u64) -> u64 {
            use std::cmp::{max, Ordering::*};
            const LEAST: u64 = 3;
            fn twice(x: u64) -> u64 { 2 * x }
            let a = double(x).await;
            let b = {
                const LIMIT: u64 = 1;
                a.min(LIMIT)
            };
            let c = match a.cmp(&LEAST) { Less => add(a, b).await, Equal | Greater => max(a, LIMIT) };
            twice(c) + LIMIT
        }
    }
}

shape! {
    /// The text of a simple `let` is written again where the variable is used.
    texts: Texts(0, 4) {
        #[workflow]
        async fn texts(x: u64) -> (String, Vec<String>, usize) {
            let name = "abc";
            let bytes: &[u8] = b"xy";
            let y = double(x).await;
            let all = fan_out(0..x, async |i| {
                let name = if i > 1 { format!("{name}!") } else { name.to_owned() };
                let z = double(i).await;
                format!("{name}{z}")
            })
            .await;
            for i in 0..3 {
                let name = "inner";
                if double(i).await > 3 && y > 0 {
                    return (name.to_owned(), all, bytes.len());
                }
            }
            (name.to_owned(), all, bytes.len())
        }
    }
}

shape! {
    /// A value that is evaluated before a call keeps its value.
    values_from_before: Before(0, 4) {
        #[workflow]
        async fn before(x: u64) -> (u64, u64, (u64, u64), Vec<u64>) {
            let mut list = vec![30, x];
            let a = list[0].max({ *list.first_mut().unwrap() = 1; double(x).await });
            let mut option = Some(x);
            let b = option.unwrap_or({ option.take(); double(x).await });
            let mut boxed = Box::new(x);
            let c = (*boxed, { *boxed += 1; double(x).await });
            list.push(double(list.len() as u64).await);
            (a, b, c, list)
        }
    }
}

shape! {
    /// A single name in a pattern may be a variable, even in capitals.
    names_in_capitals: Capitals(0, 4) {
        #[workflow]
        #[expect(non_snake_case, reason = "odd names are what is tried here")]
        async fn capitals(x: u64) -> String {
            let N = x;
            let N = N + 1;
            let a = match double(x).await { N => N };
            let b: Option<u64> = None;
            let None = Some(a).filter(|a| *a > 5) else { return format!("{a} is large, {b:?}") };
            let y = double(a).await;
            format!("{a} {N} {b:?} {y}")
        }
    }
}

shape! {
    order_of_evaluation: Order(0, 1, 4) {
        #[derive(Serialize, Deserialize)]
        struct Pair { a: u64, b: u64 }

        #[workflow]
        async fn order(x: u64) -> String {
            let mut a = x;
            let pair = Pair { a, b: { a += 1; double(a).await } };
            let names = vec!["a".to_owned(), "b".to_owned()];
            let same = names[(x % 2) as usize] == name(x).await;
            let list = [1, 2];
            // The fifth element is missing, so the function is not called.
            let found = std::panic::catch_unwind(|| list[x as usize]).is_ok();
            let sum = if found { list[x as usize] + double(x).await } else { 0 };
            format!("{} {} {a} {same} {sum}", pair.a, pair.b)
        }

        #[function(on = ALI)]
        async fn name(x: u64) -> String { if x > 0 { "b".to_owned() } else { "a".to_owned() } }
    }
}

/// Declares a variable for one expression.
macro_rules! with {
    ($name:ident = $value:expr, $then:expr) => {{
        let $name = $value;
        $then
    }};
}

shape! {
    captures_of_all_kinds: Captures(0, 7) {
        #[workflow]
        async fn captures(x: u64) -> Vec<String> {
            let (a, w) = (x, 5);
            let inner = {
                let a = double(a).await;
                let w = double(1).await as usize;
                vec![format!("{a }"), format!("\\u{a}"), format!(r"\u{a}"), format!("{a:}>w$}"), with!(a = a + 1, a).to_string()]
            };
            let all = inner.join(" ");
            vec![all, format!("{a} {w}")]
        }
    }
}

shape! {
    /// A part of a text is not always that text.
    parts_of_texts: Parts(0, 4) {
        #[workflow]
        #[expect(non_snake_case, reason = "odd names are what is tried here")]
        async fn parts(x: u64) -> String {
            let &[first, ..] = b"xyz";
            let bytes: &[u8] = b"xyz";
            let name = "abc";
            let text = format!("a-{x}");
            let (N, y) = (x, double(x).await);
            let (mut rest, mut count) = (bytes, 0);
            while let [_, tail @ ..] = rest {
                count += 1;
                rest = tail;
            }
            let same = name == shown(name.to_uppercase()).await;
            let both = format!("{} {}", text, shown(text.replace('-', " ")).await);
            let (mut words, mut all) = (vec!["b".to_owned(), text], 0);
            for letter in words.concat().to_lowercase().chars() {
                all += double(letter.into()).await;
            }
            for word in std::mem::take(&mut words) {
                all += shown(word).await.len() as u64;
            }
            format!("{first} {y} {count} {same} {both} {all} {N} {}", words.len())
        }

        #[function(on = ALI)]
        async fn shown(text: String) -> String { text }
    }
}

/// Changes the named variable, with a syntax of its own.
macro_rules! bump {
    ($value:ident by $step:expr) => {
        $value += $step
    };
}

shape! {
    /// An operand keeps its value, whatever a later one changes. A variable keeps its type, wherever it gets
    /// a value.
    values_in_time: InTime(0, 3) {
        #[workflow]
        async fn in_time(x: u64) -> String {
            let mask: u8;
            let y = double(x).await;
            mask = 200;
            let mut some = Some(x);
            let first = pair(some, {
                if let Some(ref mut value) = some {
                    *value += 1;
                }
                double(x).await
            })
            .await;
            let mut all = x;
            let second = add(all, {
                bump!(all by 1);
                double(x).await
            })
            .await;
            format!("{y} {} {first} {second} {all} {some:?}", !mask)
        }

        #[function(on = ALI)]
        async fn pair(a: Option<u64>, b: u64) -> u64 { 100 * a.unwrap_or(50) + b }
    }
}

/// Has its own loop.
macro_rules! times {
    ($count:expr, $body:expr) => {
        for _ in 0..$count {
            $body
        }
    };
}

shape! {
    /// A jump in a macro belongs to the macro's own loop, if it has one.
    jumps_in_macros: JumpsInMacros(0, 1, 4) {
        #[workflow]
        async fn jumps_in_macros(x: u64) -> Vec<u64> {
            let mut all = vec![];
            'next: for i in 0..x {
                let less = or_else!(i.checked_sub(1), continue 'next);
                let mut turns = 0;
                for _ in 0..2 {
                    times!(5, { turns += 1; if turns % 3 == 0 { break; } });
                }
                all.push(add(less, turns).await);
            }
            all
        }
    }
}

shape! {
    /// Macros see the names as written, even if another variable or a function has the same name.
    names_in_macros_of_inner_blocks: InnerNames(0, 3) {
        #[workflow]
        async fn inner_names(x: u64) -> Vec<String> {
            let total = double(x).await;
            let text = {
                let total = add(total, 1).await;
                named!(total)
            };
            let count = count(total);
            let more = double(count).await;
            vec![text, format!("{total} {more}"), named!(count)]
        }

        fn count(x: u64) -> u64 { x + 1 }
    }
}

shape! {
    /// A number without a type has the type of its variable, even if the variable gets a value of that type
    /// only after a call.
    numbers_without_a_type: Numbers(0, 3) {
        #[workflow]
        async fn numbers(x: u64) -> String {
            let (mut rate, mut most) = (0.1, 3_000_000_000);
            let before = format!("{} {}", rate * 3.0, most / 2);
            let y = double(x).await;
            rate = third(y).await;
            most = add(y, 1).await;
            format!("{before} {rate} {most}")
        }

        #[function(on = ALI)]
        async fn third(x: u64) -> f32 { x as f32 / 3.0 }
    }
}

shape! {
    /// A part of a value can be moved before the rest travels.
    parts_that_are_moved: Parted(0, 4) {
        #[derive(Serialize, Deserialize)]
        struct Order { items: Vec<u64>, name: String, price: u64 }

        #[workflow]
        async fn parted(x: u64) -> String {
            let order = Order { items: vec![x, 2], name: format!("order {x}"), price: x + 1 };
            let shipped = ship(order.items).await;
            let billed = double(order.price).await;
            let pair = (vec![shipped], "a".to_owned());
            let first = pair.0;
            let Order { name, .. } = order;
            if double(first[0]).await > 5 {
                return format!("{} {billed}", pair.1);
            }
            format!("{name} {} {billed} {}", pair.1, order.price)
        }

        #[function(on = ALI)]
        async fn ship(items: Vec<u64>) -> u64 { items.iter().sum() }
    }
}

shape! {
    /// So can parts that a pattern or a user-defined method takes.
    parts_that_are_taken: Taken(0, 4) {
        #[workflow]
        async fn taken(x: u64) -> String {
            let pair = (Stock { items: vec![x, 2], place: "a".to_owned() }, format!("order {x}"));
            let sum = double(pair.0.sum()).await;
            let all = (vec![x], Some(vec![sum]), pair.1);
            let sum = match all { (first, ..) if x > 3 => double(first[0]).await, (first, ..) => first[0] };
            let more = if let (_, Some(second), _) = all { add(second[0], 1).await } else { 1 };
            let stock = Stock { items: vec![sum, more], place: all.2 };
            let moved = Stock { place: "b".to_owned(), ..stock };
            let sum = double(moved.sum()).await;
            format!("{sum} {}", stock.place)
        }

        #[derive(Serialize, Deserialize)]
        struct Stock { items: Vec<u64>, place: String }

        impl Stock {
            fn sum(self) -> u64 { self.items.iter().sum() }
        }
    }
}

shape! {
    /// A branch can change the variables that it declares, also in a block without calls.
    sums_in_branches: Sums(0, 4) {
        #[workflow]
        async fn sums(x: u64) -> Vec<u64> {
            fan_out(0..x, async |i| {
                let sum = {
                    let mut sum = 0;
                    for n in 0..i {
                        sum += n;
                    }
                    sum
                };
                double(sum).await
            })
            .await
        }
    }
}

/// A loop with a syntax of its own.
macro_rules! each {
    ($name:ident in $list:expr => $then:expr) => {
        for $name in $list {
            $then;
        }
    };
}

shape! {
    /// A macro may declare the variable that it names. A macro with its own syntax can be in a condition that
    /// is evaluated lazily.
    words_of_macros: Words(0, 4) {
        #[workflow]
        async fn words(x: u64) -> u64 {
            let total = double(x).await;
            if double(1).await > with!(total = x, total) {
                return total;
            }
            let mut all = vec![];
            while all.len() < 2 && {
                each!(n in 0..x => all.push(n));
                double(total).await < 9
            } {
                all.push(total);
            }
            all.len() as u64 + total
        }
    }
}
