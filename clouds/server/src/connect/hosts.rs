//! The hosts of a URL, one by one. The driver would try them in turn too, but waits for ever at one that accepts a connection and
//! then hangs. Of several hosts, one that does not respond within 5 s is skipped.

use tokio_postgres::{Config, config::Host};

/// The configuration with only one of its hosts. The driver cannot remove any, so this copies all else.
pub(super) fn only(all: &Config, host: usize) -> Config {
    if all.get_hosts().len() == 1 {
        return all.clone();
    }

    let mut one = Config::new();
    match &all.get_hosts()[host] {
        Host::Tcp(name) => one.host(name),
        #[cfg(unix)]
        Host::Unix(path) => one.host_path(path),
    };
    all.get_hostaddrs().get(host).map(|address| one.hostaddr(*address));
    all.get_ports().get(host).or(all.get_ports().first()).map(|port| one.port(*port));

    all.get_user().map(|user| one.user(user));
    all.get_password().map(|password| one.password(password));
    all.get_dbname().map(|name| one.dbname(name));
    all.get_options().map(|options| one.options(options));
    all.get_application_name().map(|name| one.application_name(name));
    all.get_connect_timeout().map(|time| one.connect_timeout(*time));
    all.get_tcp_user_timeout().map(|time| one.tcp_user_timeout(*time));
    all.get_keepalives_interval().map(|time| one.keepalives_interval(time));
    all.get_keepalives_retries().map(|retries| one.keepalives_retries(retries));

    one.ssl_mode(all.get_ssl_mode())
        .ssl_negotiation(all.get_ssl_negotiation())
        .channel_binding(all.get_channel_binding())
        .target_session_attrs(all.get_target_session_attrs())
        .keepalives(all.get_keepalives())
        .keepalives_idle(all.get_keepalives_idle());
    one
}
