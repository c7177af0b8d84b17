//! The URL by which root connects to a node, as people are told.

use std::path::Path;

/// `address`: host and port. `certs`: the certificates directory of a secure node. Root logs in with the certificate there, if there is one, else with a password.
pub(crate) fn of_root(address: &str, certs: Option<&Path>) -> String {
    let url = format!("postgresql://root@{address}/defaultdb");
    let Some(dir) = certs else { return url + "?sslmode=disable" };
    let file = |name: &str| escaped(&dir.join(name));
    let url = format!("{url}?sslmode=verify-full&sslrootcert={}", file("ca.crt"));
    match dir.join("client.root.crt").exists() {
        true => format!("{url}&sslcert={}&sslkey={}", file("client.root.crt"), file("client.root.key")),
        false => url,
    }
}

/// A path as a value in a URL.
fn escaped(path: &Path) -> String {
    let plain = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'/' | b'.' | b'-' | b'_' | b'~');
    path.as_os_str().as_encoded_bytes().iter().map(|b| if plain(*b) { char::from(*b).to_string() } else { format!("%{b:02X}") }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_say_how_root_logs_in() {
        assert_eq!(of_root("db1:26257", None), "postgresql://root@db1:26257/defaultdb?sslmode=disable");
        let nowhere = Path::new("/no where");
        assert_eq!(
            of_root("db1:26257", Some(nowhere)),
            "postgresql://root@db1:26257/defaultdb?sslmode=verify-full&sslrootcert=/no%20where/ca.crt"
        );
    }
}
