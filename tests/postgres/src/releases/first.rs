//! The example as it is.

use shop::{Mailing, Order, Reminder, Shop};

service!();
