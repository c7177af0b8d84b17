//! `pgcrypto`: digests, password hashes, random bytes.

use hmac::{Hmac, KeyInit, Mac};
use sha1::Sha1;
use sha2::{Digest, Sha224, Sha256, Sha384, Sha512};

use crate::cancel;
use crate::error::{Result, SqlError, SqlState};
use crate::functions::EvalContext;
use crate::functions::args::{Entry, i4, invalid, mismatch, s, text, txt};
use crate::types::Datum;

/// `pgcrypto`'s own errors have this code.
const EXTERNAL: SqlState = SqlState::of("39000");

fn data(d: &Datum) -> Result<&[u8]> {
    match d {
        Datum::Bytea(b) => Ok(b),
        Datum::Text(s) => Ok(s.as_bytes()),
        _ => Err(mismatch("bytea", d)),
    }
}

fn bytea(bytes: impl AsRef<[u8]>) -> Datum {
    Datum::Bytea(bytes.as_ref().into())
}

fn unknown(algorithm: &str) -> SqlError {
    invalid(format!("Cannot use \"{algorithm}\": No such hash algorithm"))
}

fn digest(x: &[Datum]) -> Result<Datum> {
    let (input, algorithm) = (data(&x[0])?, text(&x[1])?);
    Ok(match algorithm.to_ascii_lowercase().as_str() {
        "md5" => bytea(md5::compute(input).0),
        "sha1" => bytea(Sha1::digest(input)),
        "sha224" => bytea(Sha224::digest(input)),
        "sha256" => bytea(Sha256::digest(input)),
        "sha384" => bytea(Sha384::digest(input)),
        "sha512" => bytea(Sha512::digest(input)),
        _ => return Err(unknown(algorithm)),
    })
}

/// HMAC by its definition, for the one digest that has no trait here.
fn hmac_md5(input: &[u8], key: &[u8]) -> [u8; 16] {
    let mut block = [0u8; 64];
    let key = if key.len() > 64 { md5::compute(key).0.to_vec() } else { key.to_vec() };
    block[..key.len()].copy_from_slice(&key);
    let inner = md5::compute([&block.map(|b| b ^ 0x36)[..], input].concat());
    md5::compute([&block.map(|b| b ^ 0x5c)[..], &inner.0].concat()).0
}

fn hmac(x: &[Datum]) -> Result<Datum> {
    let (input, key, algorithm) = (data(&x[0])?, data(&x[1])?, text(&x[2])?);
    macro_rules! with {
        ($digest:ty) => {{
            let mut mac = <Hmac<$digest>>::new_from_slice(key).map_err(|_| invalid("invalid key"))?;
            mac.update(input);
            bytea(mac.finalize().into_bytes())
        }};
    }
    Ok(match algorithm.to_ascii_lowercase().as_str() {
        "md5" => bytea(hmac_md5(input, key)),
        "sha1" => with!(Sha1),
        "sha224" => with!(Sha224),
        "sha256" => with!(Sha256),
        "sha384" => with!(Sha384),
        "sha512" => with!(Sha512),
        _ => return Err(unknown(algorithm)),
    })
}

/// The alphabet of `crypt`'s numbers, least significant digit first.
const ITOA64: &[u8; 64] = b"./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";

fn random<const N: usize>(ctx: &mut EvalContext<'_>) -> [u8; N] {
    use rand::Rng;
    std::array::from_fn(|_| ctx.rng.random())
}

fn gen_salt(ctx: &mut EvalContext<'_>, x: &[Datum]) -> Result<Datum> {
    let (kind, rounds) = (text(&x[0])?, x.get(1).map(i4).transpose()?.unwrap_or(0));
    let wrong_rounds = || invalid("gen_salt: Incorrect number of rounds");
    match kind.to_ascii_lowercase().as_str() {
        "bf" => {
            let cost = if rounds == 0 { 6 } else { rounds };
            if !(4..=31).contains(&cost) {
                return Err(wrong_rounds());
            }
            let salt = base64::Engine::encode(&salt_encoding(), random::<16>(ctx));
            Ok(txt(format!("$2a${cost:02}${salt}")))
        }
        "md5" if rounds != 0 && rounds != 1000 => Err(wrong_rounds()),
        "md5" => {
            let salt = random::<8>(ctx).map(|b| ITOA64[usize::from(b & 63)] as char);
            Ok(txt(format!("$1${}", String::from_iter(salt))))
        }
        "des" | "xdes" => Err(SqlError::unsupported(format!("password hashes of type {kind}"))),
        _ => Err(invalid("gen_salt: Unknown salt algorithm")),
    }
}

/// Poul-Henning Kamp's scheme `$1$`.
fn md5_crypt(password: &[u8], setting: &str) -> Result<String> {
    let rest = setting.trim_start_matches("$1$");
    let salt: String = rest.chars().take_while(|c| *c != '$').take(8).collect();
    let salt_bytes = salt.as_bytes();
    let inner = md5::compute([password, salt_bytes, password].concat()).0;
    let mut text = [password, b"$1$", salt_bytes].concat();
    text.extend(inner.iter().cycle().take(password.len()));
    let mut n = password.len();
    while n > 0 {
        text.push(if n & 1 == 1 { 0 } else { password.first().copied().unwrap_or(0) });
        n >>= 1;
    }
    let mut sum = md5::compute(text).0;
    for round in 0..1000 {
        crate::cancel::check()?;
        let odd = round % 2 == 1;
        let mut text = if odd { password.to_vec() } else { sum.to_vec() };
        if round % 3 != 0 {
            text.extend_from_slice(salt_bytes);
        }
        if round % 7 != 0 {
            text.extend_from_slice(password);
        }
        text.extend_from_slice(if odd { &sum } else { password });
        sum = md5::compute(text).0;
    }
    let mut out = format!("$1${salt}$");
    let mut put = |mut value: u32, digits: usize| {
        for _ in 0..digits {
            out.push(ITOA64[(value & 63) as usize] as char);
            value >>= 6;
        }
    };
    for (a, b, c) in [(0, 6, 12), (1, 7, 13), (2, 8, 14), (3, 9, 15), (4, 10, 5)] {
        put(u32::from(sum[a]) << 16 | u32::from(sum[b]) << 8 | u32::from(sum[c]), 4);
    }
    put(u32::from(sum[11]), 2);
    Ok(out)
}

fn crypt(x: &[Datum]) -> Result<Datum> {
    let (password, setting) = (text(&x[0])?, text(&x[1])?);
    let bad_salt = || SqlError::new(SqlState::INVALID_PARAMETER_VALUE, "invalid salt");
    if setting.starts_with("$1$") {
        return Ok(txt(md5_crypt(password.as_bytes(), setting)?));
    }
    let Some(version @ ("$2a$" | "$2b$" | "$2x$" | "$2y$")) = setting.get(..4) else {
        return Err(if setting.len() < 2 { bad_salt() } else { SqlError::unsupported("password hashes of type des") });
    };
    let cost: u32 = setting.get(4..6).and_then(|c| c.parse().ok()).filter(|c| (4..=31).contains(c)).ok_or_else(bad_salt)?;
    let salt = setting.get(7..29).filter(|_| &setting[6..7] == "$").ok_or_else(bad_salt)?;
    // The last character has four bits more than the salt.
    let decoded = base64::Engine::decode(&salt_encoding(), salt).map_err(|_| bad_salt())?;
    let salt: [u8; 16] = decoded.try_into().map_err(|_| bad_salt())?;
    // One call of its own cost, which nobody can interrupt.
    let password = password.as_bytes().to_vec();
    let parts =
        cancel::apart(move || bcrypt::hash_with_salt(password, cost, salt))?.map_err(|e| SqlError::new(EXTERNAL, format!("crypt: {e}")))?;
    Ok(txt(format!("{version}{}", &parts.to_string()[4..])))
}

/// Bcrypt's base64, without padding.
fn salt_encoding() -> base64::engine::GeneralPurpose {
    let config = base64::engine::GeneralPurposeConfig::new()
        .with_encode_padding(false)
        .with_decode_allow_trailing_bits(true)
        .with_decode_padding_mode(base64::engine::DecodePaddingMode::RequireNone);
    base64::engine::GeneralPurpose::new(&base64::alphabet::BCRYPT, config)
}

pub(in crate::functions) const ENTRIES: &[Entry] = &[
    s("pg_digest", |_, x| digest(x)),
    s("pg_hmac", |_, x| hmac(x)),
    s("pg_crypt", |_, x| crypt(x)),
    s("pg_gen_salt", gen_salt),
    s("pg_random_bytes", |c, x| {
        use rand::Rng;
        match i4(&x[0])? {
            n @ 1..=1024 => Ok(Datum::Bytea((0..n).map(|_| c.rng.random::<u8>()).collect())),
            _ => Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, "Length not in range")),
        }
    }),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn password_hashes_are_those_of_crypt() {
        let case = |password: &str, setting: &str| crypt(&[txt(password), txt(setting)]).unwrap().as_str().unwrap().to_owned();
        // From the manual pages of crypt(5) and the test vectors of the scheme's author.
        assert_eq!(case("password", "$1$xxxxxxxx$"), "$1$xxxxxxxx$UYCIxa628.9qXjpQCjM4a.");
        let hash = case("U*U", "$2a$05$CCCCCCCCCCCCCCCCCCCCC.");
        assert_eq!(hash, "$2a$05$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW");
        assert_eq!(case("U*U", &hash), hash);
    }
}
