//! The constructs of the language: a distributed run gives the result of the direct call.

mod any_errors;
mod borrows;
mod catching;
mod chunks;
mod current;
mod losers;
mod modules;
mod outline;
mod peers;
mod select;
mod shapes;
mod subroutines;
mod test_kit;
mod waits;
