//! A `HashMap` has another order after a call.

use super::{is_refused, run};

/// Code that the macro does not see.
mod unseen {
    use std::collections::HashMap;

    use serde::{Deserialize, Serialize};

    #[derive(Serialize, Deserialize)]
    pub(crate) struct Stock(pub(crate) HashMap<u64, u64>);

    impl Stock {
        pub(crate) fn skus(&self) -> Vec<u64> {
            self.0.keys().copied().collect()
        }

        pub(crate) fn counts(&self) -> Vec<u64> {
            self.0.values().copied().collect()
        }

        pub(crate) fn count_of(&self, sku: u64) -> u64 {
            self.0[&sku]
        }

        pub(crate) fn add(&mut self, sku: u64) {
            *self.0.entry(sku).or_default() += 1;
        }
    }
}

#[jointlambda::workflow_mod]
mod flows {
    use std::collections::{HashMap, HashSet};

    use futures_util::future::join_all;
    use jointlambda::{child, prelude::*};

    use super::unseen::Stock;

    const HOME: Cloud = Cloud::server("home");

    #[derive(Clone, Debug, Serialize, Deserialize)]
    pub(super) struct Payroll {
        salaries: HashMap<u64, u64>,
        months: Vec<u64>,
    }

    impl Payroll {
        fn people(&self) -> Vec<u64> {
            self.salaries.keys().copied().collect()
        }

        fn sorted_people(&self) -> Vec<u64> {
            let mut people: Vec<u64> = self.salaries.keys().copied().collect();
            people.sort_unstable();
            people
        }

        fn paid_right(&self, people: &[u64]) -> usize {
            let salaries = &self.salaries;
            salaries.values().zip(people).filter(|(salary, person)| salary == person).count()
        }

        fn total(&self) -> u64 {
            let mut total = 0;
            for salary in self.salaries.values() {
                total += salary;
            }
            total
        }

        fn of(&self, people: &[u64]) -> Vec<u64> {
            people.iter().map(|person| self.salaries[person]).collect()
        }
    }

    fn twenty() -> HashMap<u64, u64> {
        (0..20).map(|person| (person, person)).collect()
    }

    fn payroll() -> Payroll {
        Payroll { salaries: twenty(), months: vec![1, 2] }
    }

    #[workflow(child)]
    pub(super) async fn fields() -> usize {
        let Some(payroll) = load().await else { return 0 };
        let people: Vec<u64> = payroll.salaries.keys().copied().collect();
        step(1).await;
        people.iter().zip(payroll.salaries.values()).filter(|(person, salary)| person == salary).count()
    }

    #[workflow]
    pub(super) async fn parent() -> usize {
        step(1).await;
        child::<Fields>(()).await
    }

    #[workflow]
    pub(super) async fn methods() -> usize {
        let payroll = payroll();
        let people = join_all(payroll.people().into_iter().map(step)).await;
        payroll.paid_right(&people)
    }

    #[workflow]
    pub(super) async fn in_a_function() -> usize {
        let payroll = payroll();
        let people = list(&payroll).await;
        payroll.paid_right(&people)
    }

    #[derive(Serialize, Deserialize)]
    pub(super) struct Tags(Option<HashSet<u64>>);

    fn first_of(tags: &Tags) -> Option<u64> {
        tags.0.iter().flatten().copied().next()
    }

    #[workflow]
    pub(super) async fn helper() -> bool {
        let tags = Tags(Some((0..20).collect()));
        Some(step(first_of(&tags).unwrap_or(0)).await) == first_of(&tags)
    }

    #[workflow]
    pub(super) async fn hidden() -> bool {
        let stock = Stock(twenty());
        let skus = stock.skus();
        step(1).await;
        skus == stock.counts()
    }

    #[workflow]
    pub(super) async fn unobserved() -> (Vec<u64>, u64) {
        let payroll = payroll();
        let people = payroll.sorted_people();
        let months: Vec<u64> = payroll.months.iter().map(|month| month + payroll.of(&people)[1]).collect();
        let total = step(payroll.total() + payroll.salaries.values().sum::<u64>()).await;

        let later = payroll.months.iter().zip(months).map(|(month, later)| later - month);
        (later.chain(payroll.of(&people[..2])).collect(), total - payroll.total())
    }

    #[workflow]
    pub(super) async fn anew_in_each_turn() -> usize {
        let mut right = 0;
        for turn in 0..2 {
            let payroll = payroll();
            step(turn).await;
            right += payroll.paid_right(&payroll.people());
        }
        right
    }

    #[workflow]
    pub(super) async fn looked_up() -> u64 {
        let mut stock = Stock(twenty());
        let before: Vec<u64> = [3].iter().map(|sku| stock.count_of(*sku)).collect();
        for sku in 0..5 {
            stock.add(step(stock.count_of(sku)).await);
        }
        before[0] + stock.count_of(3)
    }

    #[function]
    async fn step(number: u64) -> u64 {
        number
    }

    #[function]
    async fn load() -> Option<Payroll> {
        Some(payroll())
    }

    #[function]
    async fn list(payroll: &Payroll) -> Vec<u64> {
        payroll.people()
    }
}

#[test]
fn a_workflow_that_depends_on_the_order_of_a_hash_map_is_refused_at_the_start() {
    is_refused::<flows::Fields>((), "`payroll`");
    is_refused::<flows::Methods>((), "`payroll`");
    is_refused::<flows::InAFunction>((), "`payroll`");
    is_refused::<flows::Helper>((), "`tags`");
    is_refused::<flows::Hidden>((), "`BTreeMap`");
}

#[test]
fn the_parent_of_such_a_workflow_is_refused_too() {
    is_refused::<flows::Parent>((), "`payroll` of the workflow `fields`");
}

#[test]
fn a_hash_map_whose_order_nobody_observes_is_accepted() {
    assert_eq!(run::<flows::Unobserved>(()), Ok((vec![1, 1, 0, 1], 190)));
    assert_eq!(run::<flows::AnewInEachTurn>(()), Ok(40));
    assert_eq!(run::<flows::LookedUp>(()), Ok(7));
}
