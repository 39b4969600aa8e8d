//! A saga with a list: a tour books several hotels, and cancels the earlier bookings if one hotel is sold out.
//!
//! The workflow keeps what has succeeded in a variable, and undoes it in reverse order. This handles only an `Err`.
//! If `book` keeps panicking, timing out or crashing, the run fails. To undo the bookings in that case too, put the call
//! into `catch`, which turns the failure into a value.
//!
//! `catch` does not help if somebody cancels the run, or if the run passes its deadline. Those cases need a cleanup
//! workflow, as in `saga.rs`.

use jointlambda::prelude::*;

jointlambda::workflow! {
    const AWS: Cloud = Cloud::aws("ap-northeast-1");

    /// Books a hotel in every city, or in none.
    #[workflow]
    pub async fn tour(cities: Vec<String>) -> Result<Vec<String>> {
        let mut booked = Vec::new();
        for city in cities {
            match book(city).await {
                Ok(hotel) => booked.push(hotel),
                Err(error) => {
                    while let Some(hotel) = booked.pop() {
                        cancel(hotel).await;
                    }
                    return Err(error);
                }
            }
        }
        Ok(booked)
    }

    #[function]
    async fn book(city: String) -> Result<String> {
        if city == "Venice" { Err(Error::new("sold out")) } else { Ok(city) }
    }

    #[function]
    async fn cancel(hotel: String) {
        println!("cancelled {hotel}");
    }
}

#[cfg(test)]
mod tests {
    use jointlambda::testing::{calls, run};

    use super::*;

    #[test]
    fn a_tour_is_undone_in_reverse_order() {
        let cities = ["Rome", "Pisa", "Venice"].map(str::to_owned).to_vec();
        assert!(run::<Tour>(cities).unwrap().is_err());
        assert_eq!(calls()[3..], [r#"cancel("Pisa")"#, r#"cancel("Rome")"#]);
    }
}
