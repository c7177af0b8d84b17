//! SCRAM-SHA-256 verifiers, as PostgreSQL stores them.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

/// Iterations of SCRAM's key derivation, PostgreSQL's default.
pub const SCRAM_ITERATIONS: u32 = 4096;
/// Bytes of a SHA-256 digest.
const KEY_BYTES: usize = 32;

/// Up to this many iterations it is looked whether a verifier is that of the empty password.
const TRIED_ITERATIONS_MAX: u32 = 100_000;

/// What a verifier says: iterations and salt.
fn parts(text: &str) -> Option<(u32, Vec<u8>)> {
    let (iterations, rest) = text.strip_prefix("SCRAM-SHA-256$")?.split_once(':')?;
    let (salt, keys) = rest.split_once('$')?;
    let (stored, server) = keys.split_once(':')?;
    let is_key = |text: &str| STANDARD.decode(text).is_ok_and(|key| key.len() == KEY_BYTES);
    let counted = !iterations.is_empty() && iterations.bytes().all(|b| b.is_ascii_digit());
    let iterations = iterations.parse::<i32>().ok().filter(|n| counted && *n > 0)?;
    let salt = STANDARD.decode(salt).ok().filter(|salt| !salt.is_empty())?;
    (is_key(stored) && is_key(server)).then_some((iterations.unsigned_abs(), salt))
}

/// Whether a text is a password's MD5 hash as PostgreSQL stored it once.
fn is_md5(text: &str) -> bool {
    text.strip_prefix("md5").is_some_and(|hash| hash.len() == 32 && hash.bytes().all(|b| matches!(b, b'0'..=b'9' | b'a'..=b'f')))
}

/// A password of a role as its MD5 hash.
fn md5_verifier(password: &str, role: &str) -> String {
    format!("md5{:x}", md5::compute([password.as_bytes(), role.as_bytes()].concat()))
}

/// What a client that knows the password answers to a salt, if the password is stored as its MD5 hash.
pub fn md5_answer(verifier: &str, salt: &[u8]) -> Option<String> {
    let hash = verifier.strip_prefix("md5").filter(|_| is_md5(verifier))?;
    Some(format!("md5{:x}", md5::compute([hash.as_bytes(), salt].concat())))
}

/// What is stored of a role's password; `None`: it is empty, in whatever form. What is given in a stored form already is kept.
pub(crate) fn stored_password(password: &str, role: &str, as_md5: bool) -> Option<String> {
    if is_md5(password) {
        return Some(password.to_owned()).filter(|given| *given != md5_verifier("", role));
    }
    if let Some((iterations, salt)) = parts(password) {
        let empty = iterations <= TRIED_ITERATIONS_MAX && derived("", &salt, iterations) == password;
        return (!empty).then(|| password.to_owned());
    }
    let stored = || if as_md5 { md5_verifier(password, role) } else { scram_verifier(password) };
    (!password.is_empty()).then(stored)
}

/// The SCRAM verifier of a password.
pub fn scram_verifier(password: &str) -> String {
    // A salt is no secret and needs no seam: it never influences what a simulated cluster does.
    derived(password, uuid::Uuid::new_v4().as_bytes(), SCRAM_ITERATIONS)
}

fn derived(password: &str, salt: &[u8], iterations: u32) -> String {
    use hmac::{KeyInit, Mac};
    use sha2::Digest;
    let mac = |key: &[u8], parts: &[&[u8]]| -> Vec<u8> {
        match hmac::Hmac::<sha2::Sha256>::new_from_slice(key) {
            Ok(mut mac) => {
                parts.iter().for_each(|p| mac.update(p));
                mac.finalize().into_bytes().to_vec()
            }
            // HMAC takes keys of any length.
            Err(_) => unreachable!("HMAC keys have no invalid length"),
        }
    };
    // RFC 5802, Hi(): PBKDF2 with HMAC, one block.
    let mut block = mac(password.as_bytes(), &[salt, &[0, 0, 0, 1]]);
    let mut salted = block.clone();
    for _ in 1..iterations {
        block = mac(password.as_bytes(), &[&block]);
        salted.iter_mut().zip(&block).for_each(|(s, b)| *s ^= b);
    }
    let stored = sha2::Sha256::digest(mac(&salted, &[b"Client Key"]));
    let server = mac(&salted, &[b"Server Key"]);
    let encode = |bytes: &[u8]| STANDARD.encode(bytes);
    format!("SCRAM-SHA-256${iterations}:{}${}:{}", encode(salt), encode(&stored), encode(&server))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_only_begins_like_a_verifier_is_a_password() {
        let verifier = scram_verifier("secret");
        assert_eq!(stored_password(&verifier, "app", false), Some(verifier.clone()));
        for password in ["SCRAM-SHA-256$", "SCRAM-SHA-256$4096:abc$d:e", &verifier[..verifier.len() - 4], &verifier.replace("4096", "0")] {
            assert!(parts(password).is_none(), "{password}");
            assert_ne!(stored_password(password, "app", false).as_deref(), Some(password));
        }
    }

    #[test]
    fn an_empty_password_is_none_in_any_form() {
        assert_eq!(stored_password("", "app", false), None);
        assert_eq!(stored_password(&scram_verifier(""), "app", false), None);
        assert_eq!(stored_password(&md5_verifier("", "app"), "app", false), None);
        let hash = stored_password("secret", "app", true).unwrap();
        assert_eq!(hash, md5_verifier("secret", "app"));
        assert_eq!(stored_password(&hash, "app", false), Some(hash.clone()), "a dump of old hashes is restored as it is");
        assert!(md5_answer(&hash, b"salt").is_some_and(|answer| answer.starts_with("md5") && answer != hash));
        assert_eq!(md5_answer(&scram_verifier("secret"), b"salt"), None);
    }
}
