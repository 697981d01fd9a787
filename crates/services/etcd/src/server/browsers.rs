//! Keeps web pages away from a store.
//!
//! A page from anywhere can make the user's browser send requests to loopback. Such a request has an `Origin`, which no client of
//! etcd sends. If the page points its own domain at 127.0.0.1, its reads have none, but their `Host` gives the domain away.

use std::net::IpAddr;

use hyper::header::{HOST, ORIGIN};
use hyper::http::uri::Authority;
use hyper::{HeaderMap, Uri};

/// Returns why a request is refused. `is_loopback`: the server only listens there, so it has no names but those that it advertises.
pub fn refusal(headers: &HeaderMap, is_loopback: bool, advertised: &[String]) -> Option<&'static str> {
    if headers.contains_key(ORIGIN) {
        return Some("requests from web pages are refused");
    }
    if !is_loopback {
        return None;
    }
    let host = headers.get(HOST)?;
    match Authority::try_from(host.as_bytes()) {
        Ok(authority) if is_own_name(authority.host(), advertised) => None,
        _ => Some("this server doesn't know that host name; add it with --advertise"),
    }
}

fn is_own_name(name: &str, advertised: &[String]) -> bool {
    // Nobody can register an address, or a name without a dot.
    let is_domain = name.contains('.') && name.trim_matches(['[', ']']).parse::<IpAddr>().is_err();
    let has_name = |url: Uri| url.host().is_some_and(|host| host.eq_ignore_ascii_case(name));
    !is_domain || advertised.iter().any(|url| url.parse().is_ok_and(has_name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_are_served_and_pages_are_not() {
        let is_served = |host: &str, origin: Option<&str>, is_loopback| {
            let mut headers = HeaderMap::from_iter([(HOST, host.parse().unwrap())]);
            headers.extend(origin.map(|origin| (ORIGIN, origin.parse().unwrap())));
            refusal(&headers, is_loopback, &["http://Store.example:80".to_owned()]).is_none()
        };
        for host in ["127.0.0.1:2379", "[::1]:2379", "[::ffff:127.0.0.1]", "localhost", "store.example"] {
            assert!(is_served(host, None, true), "{host}");
            assert!(!is_served(host, Some("null"), true), "{host}");
        }
        for host in ["page.example:2379", "127.0.0.1.example", "a b"] {
            assert!(!is_served(host, None, true), "{host}");
        }
        assert!(is_served("lab.example", None, false));
        assert!(!is_served("lab.example", Some("http://page.example"), false));
    }
}
