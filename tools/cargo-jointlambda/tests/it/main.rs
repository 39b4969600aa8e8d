//! Tests of the tool as users and scripts see it: a project, the command, the files that it writes, and
//! Terraform's reading of them.

mod alicloud;
mod alicloud_sdks;
mod apps;
mod border;
mod checkouts;
mod commands;
mod events;
mod file_systems;
mod first_apply;
mod guards;
mod harness;
mod images;
mod included;
mod machines;
mod mistakes;
mod new;
mod previews;
mod quorum;
mod reference;
mod release;
mod schema;
mod secrets;
mod server;
mod stages;
mod terraform;
