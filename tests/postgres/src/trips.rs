//! Workflows whose results say which process has run their calls.

/// The variable with the name of a process's environment. Without it, that is `production`.
pub const PLACE: &str = "TRIPS_PLACE";

fn place() -> String {
    std::env::var(PLACE).unwrap_or_else(|_| "production".to_owned())
}

#[jointlambda::workflow_mod]
pub mod trip {
    //! A run with a call, a timer and a child, whose first call joins a batch.

    use jointlambda::{child, prelude::*};

    const HOME: Cloud = Cloud::server("home");

    /// Books and bills a trip. The booking fails in a place that has the guest's name.
    #[workflow]
    pub async fn trip(guest: String) -> Result<String, String> {
        let booking = book(guest).await?;
        sleep("3s").await;
        Ok(child::<Bill>(booking).await)
    }

    /// Bills a booking.
    #[workflow(child)]
    pub async fn bill(booking: String) -> String {
        mail(stamp(booking).await).await
    }

    #[function]
    async fn book(guest: String) -> Result<String, String> {
        let place = super::place();
        if guest == place { Err("closed".to_owned()) } else { Ok(format!("{guest} booked in {place}")) }
    }

    #[function]
    async fn mail(bill: String) -> String {
        bill
    }

    #[function(batch(size = 8, wait = "50ms"), timeout = "3s")]
    async fn stamp(bookings: Vec<String>) -> Vec<String> {
        bookings.iter().map(|booking| format!("{booking}, billed in {}", super::place())).collect()
    }
}

macro_rules! version {
    ($name:ident $body:tt) => {
        #[jointlambda::workflow_mod]
        pub mod $name {
            //! A version of a workflow whose lock file is empty.

            use jointlambda::prelude::*;

            const HOME: Cloud = Cloud::server("home");

            /// Returns a later number.
            #[workflow(lock = "empty.lock")]
            pub async fn ride() -> u64 $body

            #[function]
            async fn add(x: u64) -> u64 {
                x + 1
            }
        }
    };
}

version!(short { let first = add(0).await; first * 10 });
version!(long { let first = add(0).await; add(first * 10).await });
