//! Values are read, changed and dropped when plain Rust does it, also where a call comes in between.

shape! {
    /// What a condition borrows is free again after it, and its type holds.
    conditions_that_let_go: LetGo(1, 3) {
        #[workflow]
        async fn let_go(x: u64) -> String {
            let seen = std::cell::RefCell::new(vec![x]);
            let Some(first) = seen.borrow().first().copied() else { return double(x).await.to_string() };
            seen.borrow_mut().push(first);
            let more = match seen.borrow().len() {
                0 => return double(x).await.to_string(),
                size => size as u64 + first,
            };
            seen.borrow_mut().push(more);
            if let Some(4) = seen.borrow().last() {
                return add(x, 1).await.to_string();
            }
            seen.borrow_mut().push(more);
            let Some(mask): Option<u8> = Some(200) else { return double(x).await.to_string() };
            let Ok(n): Result<u64, _> = "7".parse() else { return double(x).await.to_string() };
            let Some(text) = &Some(more.to_string()) else { return double(x).await.to_string() };
            format!("{} {} {text} {}", seen.borrow().len(), !mask, n.to_string())
        }
    }
}

shape! {
    /// Locks and the like are free again where their block ends.
    guards_of_blocks: Guards(0, 3) {
        use std::cell::Cell;

        thread_local! {
            static HELD: Cell<u64> = const { Cell::new(0) };
        }

        struct Guard;

        impl Guard {
            fn new() -> Self {
                HELD.set(HELD.get() + 1);
                Guard
            }

            fn held(&self) -> u64 { HELD.get() }
        }

        impl Drop for Guard {
            fn drop(&mut self) { HELD.set(HELD.get() - 1) }
        }

        #[workflow]
        async fn guards(x: u64) -> Vec<u64> {
            let mut held = vec![];
            {
                let y = double(x).await;
                let guard = Guard::new();
                held.push(y + guard.held());
            }
            held.push(HELD.get());
            let size = {
                let y = double(x).await;
                let guard = Guard::new();
                y + guard.held()
            };
            held.push(10 * size + HELD.get());
            let more = match size {
                0 => return held,
                1 => {
                    let y = double(x).await;
                    let guard = Guard::new();
                    y + guard.held()
                }
                _ if Guard::new().held() > 1 => 5,
                other => return vec![add(other, HELD.get()).await],
            };
            held.push(10 * more + HELD.get());
            held
        }
    }
}

/// Changes what it names, in words of its own.
macro_rules! bump {
    ($value:ident by $step:expr) => {
        $value += $step
    };
}

/// The macro does not see the methods of this type.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
struct Stock {
    name: String,
    left: u64,
}

impl Stock {
    fn take_one(&mut self) -> u64 {
        self.left -= 1;
        self.left
    }

    fn total(&self) -> u64 {
        self.left
    }

    fn fill(&mut self, by: u64) -> u64 {
        self.left += by;
        self.left
    }
}

shape! {
    /// An operand is read before a later one changes it.
    operands_that_change: Changing(1, 3) {
        use super::Stock;

        #[derive(Serialize, Deserialize)]
        struct Count { n: u64 }

        impl Count {
            fn twice(&mut self) -> u64 { let old = self.n; self.n *= 2; old }
        }

        #[workflow]
        async fn changing(x: u64) -> Vec<u64> {
            let mut count = Count { n: x };
            let mut all = vec![u64::from(count.n == double(count.twice()).await)];
            all.push(count.n.max(double(count.twice()).await));
            all.push(u64::from(count.n as u8 == double(count.twice()).await as u8));
            let mut stock = Stock { name: "a".to_owned(), left: 9 };
            all.push(u64::from(stock.left > double(stock.take_one()).await / 2));
            all.push(stock.left.min(double(stock.take_one()).await));
            all.push(u64::from(stock.name == name(stock.total()).await));
            let more = stock.fill(double(stock.total()).await);
            let mut sum = x;
            let same = sum == { bump!(sum by 1); double(x).await / 2 };
            all.extend([more, u64::from(same), sum, stock.left]);
            all
        }

        #[function(on = ALI)]
        async fn name(x: u64) -> String { if x > 3 { "a".to_owned() } else { x.to_string() } }
    }
}

shape! {
    /// Of numbers, the right side of an assignment is evaluated first.
    assignments_in_order: Assigned(0, 2) {
        use std::collections::BTreeMap;

        #[workflow]
        async fn assigned(x: u64) -> (Vec<u64>, BTreeMap<u64, u64>) {
            let (mut all, mut at, mut counts) = (vec![1, 2, 3], 0, BTreeMap::<u64, u64>::new());
            all[at] += 5;
            all[at] += { at = 1; double(x).await };
            for i in 0..3 {
                *counts.entry(i % 2).or_default() += match add(i, x).await { 3 => break, sum => sum };
            }
            let mut words = vec!["a".to_owned(), "b".to_owned()];
            words[at] += &shown(x).await;
            all.push(words.concat().len() as u64);
            (all, counts)
        }

        #[function(on = ALI)]
        async fn shown(x: u64) -> String { x.to_string() }
    }
}

shape! {
    /// The type of a number may be known from a value that its variable gets only after a call.
    numbers_inside_of_values: Inside(0, 3) {
        #[workflow]
        async fn inside(x: u64) -> String {
            let (mut rate, label) = (0.1, x.to_string());
            let mut most = if x > 2 { 0.1 } else { 0.2 };
            let (start, mut list) = (0.7, vec![0.1]);
            let mut last = start;
            let before = format!("{label} {} {} {} {}", rate * 3.0, most * 3.0, last * 3.0, list[0] * 3.0);
            rate = third(x).await;
            most = third(x + 1).await;
            last = third(x + 2).await;
            list = vec![third(x + 3).await];
            format!("{before} {rate} {most} {last} {list:?}")
        }

        #[function(on = ALI)]
        async fn third(x: u64) -> f32 { x as f32 / 3.0 }
    }
}

shape! {
    /// A variable that can be changed may lose a part, too.
    parts_of_what_changes: PartsChanged(0, 4) {
        #[derive(Serialize, Deserialize)]
        struct Order { items: Vec<u64>, name: String, price: u64 }

        #[workflow]
        async fn parts_changed(x: u64) -> String {
            let mut order = Order { items: vec![x, 2], name: x.to_string(), price: x };
            order.price += 1;
            let shipped = ship(order.items).await;
            order.items = vec![shipped];
            order.price += shipped;
            let items = order.items;
            if order.price > 9 {
                return format!("{} {}", ship(items).await, order.name);
            }
            let again = ship(items).await;
            format!("{} {again} {}", order.price, order.name)
        }

        #[function(on = ALI)]
        async fn ship(items: Vec<u64>) -> u64 { items.iter().sum() }
    }
}
