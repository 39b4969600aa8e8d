//! The process that holds a lease. After a crash, its successor on the same machine takes its events at once. So a function that
//! has killed a worker is found out before it gets another input.
//!
//! The holder stands in the column `why`, which has no other use until an event is given up. While it lives, it has a socket of
//! that name. Unlike a process id, that is seen in all containers that share the machine's network, and so its name.

use std::{fs, io, os::unix::net::UnixDatagram, sync::LazyLock};

use jointlambda_runtime::{id::Digest, random};

/// This boot of this machine, with its name. A container keeps that name when it is restarted.
pub(super) static MACHINE: LazyLock<Option<String>> = LazyLock::new(|| {
    let read = |name: &str| fs::read_to_string(format!("/proc/sys/kernel/{name}")).ok();
    let digest = Digest::of((read("random/boot_id")? + &read("hostname")?).as_bytes());
    Some(format!("{:.12}/", digest.to_string()))
});

/// This process. `None` on other systems than Linux.
pub(crate) static HOLDER: LazyLock<Option<String>> = LazyLock::new(|| {
    let holder = format!("{}{:x}", MACHINE.as_ref()?, random::unseeded());
    std::mem::forget(take_name(&holder).ok()?);
    Some(holder)
});

/// Whether a holder on this machine has ended.
pub(super) fn is_dead(holder: &str) -> bool {
    take_name(holder).is_ok()
}

/// The name is abstract, so it has no file, and is free when its process ends: see `unix(7)`.
#[cfg(target_os = "linux")]
fn take_name(holder: &str) -> io::Result<UnixDatagram> {
    use std::os::{linux::net::SocketAddrExt as _, unix::net::SocketAddr};

    let socket = UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(format!("jointlambda/{holder}"))?)?;
    socket.shutdown(std::net::Shutdown::Both)?;
    Ok(socket)
}

#[cfg(not(target_os = "linux"))]
fn take_name(_: &str) -> io::Result<UnixDatagram> {
    Err(io::ErrorKind::Unsupported.into())
}
