//! A shop with five workflows. Their functions are in the crate `shop-functions`.

pub mod mailings;
pub mod orders;
pub mod refunds;
pub mod reports;
mod sandbox;

pub use self::{
    mailings::{Mailing, Reminder},
    orders::Order,
    refunds::Refund,
    reports::Report,
    sandbox::Sandbox,
};

jointlambda::app!(pub Shop = [Order, Mailing, Reminder, Report, Refund]);
