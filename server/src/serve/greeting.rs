//! What a node tells the person who starts it, on its standard output: where it listens, where its data is, how to connect. The log goes to standard error.

use std::io::Write;
use std::path::{Path, absolute};

use super::ServeOptions;
use crate::{cert, url};

/// Said once the node serves SQL.
pub(super) fn serving(options: &ServeOptions) -> String {
    let flags = &options.node;
    let certs = certs(options);
    let data = absolute(&flags.store.data_dir).unwrap_or_else(|_| flags.store.data_dir.clone());
    let certified = certs.map(cert::hosts_of_node).unwrap_or_default();
    let login = match certs {
        Some(dir)
            if !dir.join("client.root.crt").exists()
                && flags.security.root_password_file.is_none()
                && flags.security.hba_file.is_none() =>
        {
            "root logs in with its certificate (`meridian cert create-client root`): add sslcert and sslkey to that URL\n"
        }
        _ => "",
    };
    format!(
        "meridian listens on {} for SQL, and on {} for health and metrics\nits data is in {}\nits console is at {}://{}/console/\nconnect with: psql '{}'\n{login}",
        flags.clients.listen,
        flags.http,
        data.display(),
        if certs.is_some() { "https" } else { "http" },
        near(&flags.http, &certified),
        url::of_root(&near(&flags.clients.listen, &certified), certs)
    )
}

/// Said by a node that belongs to no cluster yet. `None`: a single node founds its own.
pub(super) fn waiting(options: &ServeOptions) -> Option<String> {
    let member = options.member.as_ref()?;
    let certs = certs(options).map(|dir| format!(" --certs-dir {}", dir.display())).unwrap_or_default();
    Some(format!(
        "this node waits for a cluster: it joins the one of its --join addresses. If there is none yet, found it, once for all nodes:\n  meridian init --host {}{certs}\n",
        member.cluster.advertise.clone().unwrap_or_else(|| near(&member.cluster.rpc_listen, &[]))
    ))
}

/// Says it. Where nobody can hear it, the node serves all the same.
pub(super) fn say(text: &str) {
    let mut out = std::io::stdout().lock();
    let _ = out.write_all(text.as_bytes()).and_then(|()| out.flush());
}

fn certs(options: &ServeOptions) -> Option<&Path> {
    options.node.security.certs_dir.as_deref().filter(|_| !options.node.security.insecure)
}

/// By which address a program on this host reaches what listens there. `certified`: the hosts that its certificate names, if it has one.
fn near(listen: &str, certified: &[String]) -> String {
    let Some((host, port)) = listen.rsplit_once(':') else { return listen.to_owned() };
    // Older releases of libpq look for names in a certificate, and not for addresses.
    let as_localhost = certified.iter().any(|name| name == "localhost");
    let host = match host {
        "" | "0.0.0.0" | "[::]" if !as_localhost => {
            certified.iter().find(|name| !name.contains([':', '*'])).map_or("localhost", String::as_str)
        }
        "" | "0.0.0.0" | "[::]" | "127.0.0.1" if as_localhost => "localhost",
        host => host,
    };
    format!("{host}:{port}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_is_reached_by_a_name_or_an_address_of_its_own() {
        for (listen, certified, reached) in [
            ("127.0.0.1:26257", "", "127.0.0.1:26257"),
            ("127.0.0.1:26257", "127.0.0.1 localhost", "localhost:26257"),
            ("127.0.0.1:26257", "127.0.0.1", "127.0.0.1:26257"),
            ("0.0.0.0:26257", "", "localhost:26257"),
            ("0.0.0.0:26257", "db1.example.com 10.0.0.1", "db1.example.com:26257"),
            ("[::]:26257", "db1.example.com localhost", "localhost:26257"),
            ("db1.example.com:26257", "db1.example.com localhost", "db1.example.com:26257"),
        ] {
            let certified: Vec<String> = certified.split_whitespace().map(str::to_owned).collect();
            assert_eq!(near(listen, &certified), reached);
        }
    }
}
