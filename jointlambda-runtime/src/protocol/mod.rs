//! The protocol.

pub(crate) mod call;
pub(crate) mod commit;
pub(crate) mod cursor;
pub(crate) mod dead_letter;
pub(crate) mod dispatch;
pub(crate) mod end;
pub(crate) mod execute;
pub(crate) mod extensions;
pub(crate) mod failover;
pub(crate) mod fan_in;
pub(crate) mod glue;
pub(crate) mod outcome;
pub(crate) mod start;
