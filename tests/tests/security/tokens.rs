//! Login by JSON Web Token, with psql and on the HTTP port.

use anyhow::{Result, ensure};
use jsonwebtoken::jwk::Jwk;
use jsonwebtoken::{Algorithm, EncodingKey, Header};
use meridian_tests::process::{Scratch, Server, ServerOptions, port};
use serde_json::json;

use super::{Secured, meridian};

#[test]
fn a_token_logs_in_as_the_role_that_its_claim_maps_to() -> Result<()> {
    let scratch = Scratch::new("tokens")?;
    let file = |name: &str| scratch.path().join(name).display().to_string();
    for command in [&["create-ca"][..], &["create-node", "localhost", "127.0.0.1"], &["create-client", "root"]] {
        meridian(&[&["cert"], command, &["--certs-dir", &file("certs")]].concat())?;
    }
    let key = EncodingKey::from_ec_der(&rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?.serialize_der());
    std::fs::write(file("keys.json"), json!({"keys": [Jwk::from_encoding_key(&key, Algorithm::ES256)?]}).to_string())?;
    std::fs::write(file("pg_hba.conf"), "hostssl all root all cert\nhostssl all all all jwt\n")?;
    std::fs::write(file("pg_ident.conf"), "people /^(.*)@example\\.com$ \\1\n")?;
    let options = ServerOptions::single(scratch.path(), port(688))
        .flag("--certs-dir", &file("certs"))
        .flag("--hba-file", &file("pg_hba.conf"))
        .flag("--ident-file", &file("pg_ident.conf"))
        .flag("--audit-log", &file("audit.json"))
        .flag("--jwt-issuer", "issuer")
        .flag("--jwt-audience", "meridian")
        .flag("--jwt-keys", &file("keys.json"))
        .flag("--jwt-claim", "email")
        .flag("--jwt-map", "people");
    let mut server = Server::start_ready(options)?;
    let node = Secured { dir: scratch.path().to_owned(), sql_port: port(688) };
    node.psql("root", "", &node.certificate(), "CREATE ROLE ann LOGIN PASSWORD 'her password' IN ROLE pg_monitor; CREATE ROLE bob LOGIN")?;
    let token = |email: &str, seconds_left: i64| {
        let expiry = jsonwebtoken::get_current_timestamp().saturating_add_signed(seconds_left);
        let claims = json!({"iss": "issuer", "aud": "meridian", "email": email, "exp": expiry});
        jsonwebtoken::encode(&Header::new(Algorithm::ES256), &claims, &key)
    };
    let (ann, bob, expired) = (token("ann@example.com", 600)?, token("bob@example.com", 600)?, token("ann@example.com", -600)?);

    assert_eq!(node.psql("ann", &ann, "", "SELECT current_user")?, "ann");
    for (user, password) in [("bob", &*ann), ("ann", &*expired), ("ann", "her password"), ("bob", &*token("bob@other.com", 600)?)] {
        let said = node.psql(user, password, "", "SELECT 1")?;
        ensure!(said.contains("token authentication failed"), "{user}: {said}");
    }
    for (user, password, status) in [("ann", &ann, "200"), ("bob", &bob, "403"), ("ann", &bob, "401"), ("ann", &expired, "401")] {
        assert_eq!(node.page(&["-u", &format!("{user}:{password}")])?, status, "{user}");
    }
    node.psql("root", "", &node.certificate(), "CREATE ROLE cy LOGIN NOINHERIT PASSWORD 'right' IN ROLE pg_monitor")?;
    let page = |user: &str, token: String| node.page(&["-u", &format!("{user}:{token}")]);
    assert_eq!(page("cy", token("cy@example.com", 600)?)?, "403", "a member that does not inherit is no monitor");
    assert_eq!(node.page(&["-u", "ann:her password"])?, "401", "the rules require a token");
    node.psql("root", "", &node.certificate(), "CREATE ROLE boss LOGIN SUPERUSER; CREATE ROLE deputy LOGIN IN ROLE boss")?;
    assert_eq!(node.psql("boss", &token("boss@example.com", 600)?, "", "SELECT current_user")?, "boss");
    assert_eq!(page("root", token("root@example.com", 600)?)?, "401", "the rules require a certificate");

    let audit = std::fs::read_to_string(file("audit.json"))?;
    ensure!(audit.contains("\"method\":\"jwt\""), "{audit}");
    ensure!([audit, server.log()].iter().all(|log| !log.contains(&ann) && !log.contains("her password")), "a secret is in a log");

    // Without the map, which is the last flag.
    server.kill()?;
    let flags = &mut server.options_mut().flags;
    flags.truncate(flags.len() - 2);
    server.restart()?;
    server.wait_ready(super::SOON)?;
    assert_eq!(node.psql("ann", &token("ann", 600)?, "", "SELECT current_user")?, "ann");
    for user in ["boss", "deputy"] {
        let said = node.psql(user, &token(user, 600)?, "", "SELECT 1")?;
        ensure!(said.contains("token authentication failed"), "{user}: {said}");
        assert_eq!(page(user, token(user, 600)?)?, "401", "{user}");
    }
    Ok(())
}
