//! Passwords against what is stored of them: PostgreSQL's form `SCRAM-SHA-256$iterations:salt$StoredKey:ServerKey`.

use base64::Engine;
use pgwire::api::auth::sasl::scram::{ScramSecret, gen_salted_password};

/// A verifier may come from anywhere, and each iteration costs a microsecond: beyond this a password is not tried.
const ITERATIONS_MAX: usize = 1_000_000;

/// Reads a verifier.
pub(crate) fn parse(text: &str) -> Option<ScramSecret> {
    let decode = |s: &str| base64::engine::general_purpose::STANDARD.decode(s).ok();
    let mut parts = text.strip_prefix("SCRAM-SHA-256$")?.split('$');
    let (iterations, salt) = parts.next()?.split_once(':')?;
    let (stored, server) = parts.next()?.split_once(':')?;
    Some(ScramSecret::Verifier {
        salt: decode(salt)?,
        iterations: iterations.parse().ok()?,
        stored_key: decode(stored)?,
        server_key: decode(server)?,
    })
}

/// Whether this is the password. Used where the client sends the password itself instead of a proof, as browsers do. Takes some milliseconds of a processor.
pub(crate) fn accepts(verifier: &str, password: &str) -> bool {
    let Some(ScramSecret::Verifier { salt, iterations, stored_key, .. }) = parse(verifier) else { return false };
    if iterations > ITERATIONS_MAX {
        return false;
    }
    let salted = gen_salted_password(password, &salt, iterations);
    match ScramSecret::verifier_from_salted_password(salt, salted, iterations) {
        // Compared are hashes of hashes: how long it takes tells nothing of the password.
        ScramSecret::Verifier { stored_key: found, .. } => found == stored_key,
        ScramSecret::SaltedPassword { .. } => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_fits_its_verifier_only() {
        let verifier = meridian_sql::ddl::scram_verifier("päss wörd");
        assert!(accepts(&verifier, "päss wörd") && !accepts(&verifier, "pass word") && !accepts("md5abc", "x"));
    }
}
