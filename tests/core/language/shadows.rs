//! A variable in code without calls has the name of an outer one, which the glue needs in its scope.

use jointlambda_testing::Conditions;

macro_rules! with_name {
    ($name:ident) => {
        ($name, stringify!($name))
    };
}

#[jointlambda::workflow_mod]
mod flows {
    use jointlambda::prelude::*;

    const AWS: Cloud = Cloud::aws("us-east-1");

    #[workflow]
    pub(crate) async fn jumps(way: u32) -> (u32, u32) {
        let x = same(1).await;
        let mut turns = 0;
        let left = loop {
            turns = same(turns + x).await;
            if turns > 1 {
                break 0;
            }
            if way == 0 {
                let x = 10;
                break x;
            }
            if let x @ 1 = way
                && x > 0
            {
                continue;
            }
            match way * 10 {
                x @ 20 => break x,
                x if x / 10 == 3 => continue,
                _ => {}
            }
            let true = way != 4 else {
                let x = 40;
                break x;
            };
        };
        let returned = async {
            same(x).await;
            for x in [50, 60] {
                if x == way * 10 {
                    return x;
                }
            }
            x
        }
        .await;
        (same(left + returned).await, x)
    }

    #[workflow]
    pub(crate) async fn lent(way: u32) -> u32 {
        let mut x = same(way).await;
        add(&mut x).await;
        let (tried, _) = join!(
            async {
                x += same(1).await;
                for x in [100, 200] {
                    u8::try_from(x + way).ok()?;
                }
                Some(())
            },
            same(0)
        );
        x + u32::from(tried.is_some())
    }

    async fn add(sum: &mut u32) {
        same(0).await;
        for x in [10, 20] {
            *sum += x;
        }
        [100].into_iter().for_each(|x| *sum += x);
    }

    /// Without a need for the outer variable, a macro still sees the name of the inner one.
    #[workflow]
    pub(crate) async fn named(x: u32) -> (u32, String) {
        let mut seen = String::new();
        loop {
            same(x).await;
            if x > 0 {
                {
                    let x = x + 1;
                    seen += &format!("{:?}", with_name!(x));
                }
                break;
            }
        }
        (same(x).await, seen)
    }

    /// Macros name a `&mut` parameter that is called like the variable that it borrows.
    #[workflow]
    pub(crate) async fn printed(number: u32) -> String {
        let mut list = vec![same(number).await];
        let text = print(&mut list).await;
        format!("{text} {list:?}")
    }

    async fn print(list: &mut Vec<u32>) -> String {
        let next = same(2).await;
        list.push(next);
        let text = anyhow::anyhow!("{list:?} {}", list.len()).to_string();
        if let Some(list) = list.pop() { anyhow::anyhow!("{text} {list}").to_string() } else { text }
    }

    /// A `?` in a guard leaves a try block, and two variables are declared without values.
    #[workflow]
    pub(crate) async fn guarded(text: String) -> Result<u32, String> {
        let prefix = format!("{}: ", same(1).await);
        async {
            let number = same(2).await;
            let (low, high);
            low = number;
            high = number + 1;
            match low {
                2 if text.parse::<bool>().map_err(|_| format!("{prefix}{text}"))? => Ok(same(low).await),
                _ => Ok(high),
            }
        }
        .await
    }

    #[function]
    async fn same(number: u32) -> u32 {
        number
    }
}

#[test]
fn a_jump_passes_the_outer_variable_on() {
    for (way, left) in (0..).zip([11, 1, 21, 1, 41, 50, 60, 1]) {
        assert_eq!(Conditions::default().same_calls().run::<flows::Jumps>(way).unwrap(), (left, 1), "{way}");
    }
}

#[test]
fn a_subroutine_and_a_branch_change_the_outer_variable() {
    for (way, sum) in [(0, 132), (60, 191)] {
        assert_eq!(Conditions::default().same_calls().run::<flows::Lent>(way).unwrap(), sum);
    }
}

#[test]
fn a_macro_sees_the_name_of_an_inner_variable_beside_a_jump() {
    assert_eq!(Conditions::default().run::<flows::Named>(1).unwrap(), (1, r#"(2, "x")"#.to_owned()));
}

#[test]
fn a_macro_sees_a_parameter_that_has_the_name_of_what_it_borrows() {
    assert_eq!(Conditions::default().run::<flows::Printed>(1).unwrap(), "[1, 2] 2 2 [1]");
}

#[test]
fn a_guard_leaves_a_try_block_with_a_variable_from_before_a_call() {
    for (text, result) in [("true", Ok(2)), ("false", Ok(3)), ("no", Err("1: no".to_owned()))] {
        assert_eq!(Conditions::default().run::<flows::Guarded>(text.to_owned()).unwrap(), result);
    }
}
