//! Timeouts for every request to a cloud, the same on both providers. After a timeout, the caller tries again
//! or goes to another cloud.

use std::time::Duration;

/// To open a connection.
pub const CONNECT: Duration = Duration::from_secs(2);
/// For a request that reads or writes rows.
pub const REQUEST: Duration = Duration::from_secs(5);
/// For a request with an object, which may have some 100 MB.
pub const OBJECT_REQUEST: Duration = Duration::from_secs(60);
/// For an idle connection in the pool. After this time the other side may have closed it, or it may have died
/// silently while the function was frozen. So it is not used again.
pub const IDLE: Duration = Duration::from_secs(15);
/// For an invocation with an empty event. A service that accepts does so within tens of milliseconds. A
/// service that hangs costs a process this time once, while a user's run waits. If the service accepts later
/// after all, the call has already gone elsewhere: it then starts once more, which does no harm.
const AT_ONCE: Duration = Duration::from_secs(2);
/// The slowest upload to allow for. Over a new connection between continents, the first megabyte takes some 2
/// s.
const BYTES_PER_SECOND: usize = 256 * 1024;

/// For an invocation whose event has `bytes` bytes.
pub fn invocation(bytes: usize) -> Duration {
    AT_ONCE + Duration::from_secs_f64(bytes as f64 / BYTES_PER_SECOND as f64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_event_has_the_time_that_it_takes_to_send_it() {
        assert_eq!(invocation(0), Duration::from_secs(2));
        assert_eq!(invocation(1024 * 1024), Duration::from_secs(6));
    }
}
