//! Forms that people write without thinking of a workflow.

use jointlambda_testing::Conditions;

macro_rules! cap {
    ($name:ident, $most:expr) => {
        let $name = $name.min($most);
    };
}

macro_rules! add {
    ($name:ident, $more:expr) => {
        $name += $more;
    };
}

macro_rules! consume {
    ($value:expr) => {
        drop($value);
    };
}

#[jointlambda::workflow_mod]
mod forms {
    use std::{collections::VecDeque, time::Duration};

    use jointlambda::{child, prelude::*, select};
    use serde::de::DeserializeOwned;

    const HOME: Cloud = Cloud::server("home");

    #[workflow]
    pub(crate) async fn chains(numbers: Vec<Option<u32>>) -> Vec<u32> {
        let mut found = Vec::new();
        for number in numbers {
            let kind = if let Some(number) = number
                && let Some(half) = halve(number).await
                && half > 1
                && halve(half).await.is_some()
            {
                half
            } else if number == Some(7)
                && let Some(half) = halve(8).await
            {
                found.push(half);
                continue;
            } else {
                0
            };
            found.push(kind);
        }

        let mut rest = Some(24);
        while let Some(number) = rest
            && let Some(half) = halve(number).await
        {
            found.push(half);
            rest = Some(half);
        }
        found
    }

    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    pub(crate) struct Particle {
        pub(crate) speed: u32,
    }

    impl Particle {
        async fn slow_down(&mut self) {
            self.speed = halve(self.speed).await.unwrap_or(0);
        }
    }

    #[workflow]
    pub(crate) async fn moves(
        mut particles: Vec<Particle>,
        mut queue: VecDeque<u32>,
    ) -> (Vec<Particle>, VecDeque<u32>) {
        for particle in &mut particles {
            if particle.speed == 1 {
                continue;
            }
            particle.speed += double(particle.speed).await;
            particle.slow_down().await;
        }
        for (at, number) in queue.iter_mut().enumerate() {
            *number = double(*number).await + at as u32;
        }
        (particles, queue)
    }

    #[workflow]
    pub(crate) async fn adjacent(number: u32) -> (u32, u32, u32) {
        let one = double(number + 1);
        let other = async { halve(8).await.unwrap_or(0) };
        let (one, other, third) = join!(one, other, double(number));

        let late = sleep("1h");
        let early = double(one);
        let first = select! { () = late => 0, doubled = early => doubled };

        let last = double(third);
        let last = last.await;
        (first, other, last)
    }

    #[workflow]
    pub(crate) async fn macros(cents: u32, note: String) -> (u32, u32, usize) {
        let mut total = cents;
        if cents > 500 {
            add!(total, 1);
            let inner = cents;
            cap!(inner, 100);
            total += double(inner).await;
        }
        if cents == 0 {
            consume!(note);
            return (double(0).await, 0, 0);
        }
        cap!(cents, 700);
        (double(cents).await, total, note.len())
    }

    #[derive(Clone, Serialize, Deserialize)]
    pub(crate) struct Order {
        pub(crate) id: String,
        pub(crate) cents: u32,
    }

    impl Order {
        async fn pay_twice(&mut self) -> anyhow::Result<()> {
            self.cents = child::<Payment>(self.cents).key(&self.id).await?;
            self.id.push('!');
            self.cents = child::<Payment>(self.cents).key(&self.id).await?;
            self.cents = catch(same(self.cents)).within(Duration::from_secs(self.cents.into())).await?;
            Ok(())
        }
    }

    #[workflow]
    pub(crate) async fn parent(mut order: Order) -> anyhow::Result<u32> {
        order.pay_twice().await?;
        if order.cents > 100 {
            return child::<Payment>(order.cents).await;
        }
        let cents = pay(order.cents).await?;
        child::<Payment>(cents).await
    }

    async fn pay(cents: u32) -> anyhow::Result<u32> {
        match cents {
            0 => Ok(0),
            cents => child::<Payment>(cents).await,
        }
    }

    #[workflow(child)]
    pub(crate) async fn payment(cents: u32) -> anyhow::Result<u32> {
        anyhow::ensure!(cents < 1_000, "too much");
        Ok(double(cents).await)
    }

    #[workflow]
    pub(crate) async fn asks() -> (u32, String) {
        let number: u32 = ask().await;
        (number, ask::<String>().await)
    }

    async fn ask<T: DeserializeOwned + Serialize>() -> T {
        let (ticket, answer) = callback::<T>();
        notify(ticket).await;
        answer.await
    }

    #[workflow]
    pub(crate) async fn caught() -> u32 {
        let sum = catch(async {
            let mut sum = 1;
            join!(async { sum += double(2).await }, sleep("1h"));
            sum
        });
        sum.await.unwrap_or(0)
    }

    #[function]
    async fn notify(_ticket: Ticket) {}

    #[function]
    async fn same(number: u32) -> u32 {
        number
    }

    #[function]
    async fn halve(number: u32) -> Option<u32> {
        number.is_multiple_of(2).then_some(number / 2)
    }

    #[function]
    async fn double(number: u32) -> u32 {
        2 * number
    }
}

use forms::{Order, Particle};

fn same() -> Conditions {
    Conditions::default().same_calls()
}

#[test]
fn any_condition_of_a_chain_can_have_a_call() {
    let numbers = vec![None, Some(3), Some(2), Some(6), Some(8), Some(7)];
    assert_eq!(same().run::<forms::Chains>(numbers).unwrap(), [0, 0, 0, 0, 4, 4, 12, 6, 3]);
}

#[test]
fn a_loop_with_calls_changes_the_elements_of_its_list() {
    let particles = [2, 1, 4].map(|speed| Particle { speed }).into();
    let (particles, queue) = same().run::<forms::Moves>((particles, [5, 6].into())).unwrap();
    assert_eq!(particles, [3, 1, 6].map(|speed| Particle { speed }));
    assert_eq!(queue, [10, 13]);
}

#[test]
fn futures_can_be_made_right_before_they_are_awaited() {
    assert_eq!(same().run::<forms::Adjacent>(1).unwrap(), (8, 4, 4));
}

#[test]
fn macros_may_change_move_and_hide_variables_where_nothing_is_lost() {
    assert_eq!(same().run::<forms::Macros>((1_000, "note".to_owned())).unwrap(), (1_400, 1_201, 4));
}

#[test]
fn a_child_can_be_the_last_expression_of_a_function_with_any_error() {
    let pay = |cents| same().run::<forms::Parent>(Order { id: "a".to_owned(), cents }).unwrap();
    assert_eq!(pay(1).unwrap(), 16);
    assert_eq!(pay(100).unwrap(), 800);
    assert_eq!(pay(300).unwrap_err().to_string(), "too much");
}

#[test]
fn a_generic_subroutine_waits_for_a_signal_of_its_type() {
    let conditions = same().answer("1m", 7_u32).answer("2m", "yes".to_owned());
    assert_eq!(conditions.run::<forms::Asks>(()).unwrap(), (7, "yes".to_owned()));
}

#[test]
fn a_branch_inside_catch_changes_a_variable_of_that_block() {
    assert_eq!(same().run::<forms::Caught>(()).unwrap(), 5);
}
