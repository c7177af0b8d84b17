//! The exchanges of authentication: SCRAM-SHA-256 and MD5 as PostgreSQL does them, and tokens.

use bytes::Bytes;
use meridian_sql::catalog::login_secret::LoginSecret;
use meridian_sql::ddl::{SCRAM_ITERATIONS, md5_answer};
use meridian_sql::encoding::Encoding;
use meridian_sql::error::{Result, SqlError, SqlState};
use pgwire::api::auth::sasl::scram::{ScramSecret, ScramServerAuth};
use pgwire::messages::startup::Authentication;

use super::backend;
use super::frontend::{Body, Frontend, decode, violation};
use super::io::ClientIo;
use super::login_slots::LoginSlot;
use crate::auth::{LoginPolicy, TokenRole};

/// SASL messages may be as long as PostgreSQL allows.
const MAX_AUTH_BYTES: usize = 65_535;
const MECHANISM: &str = "SCRAM-SHA-256";

/// Proves the client's knowledge of the password whose `verifier` (PostgreSQL's `SCRAM-SHA-256$…` form) is given. A user without one
/// goes through the same exchange with a made-up verifier, so that names cannot be probed, and fails at its end.
pub(crate) async fn authenticate(
    io: &mut ClientIo,
    place: &LoginSlot,
    user: &str,
    verifier: Option<&str>,
    secret: &LoginSecret,
) -> Result<()> {
    io.set_max_message_bytes(MAX_AUTH_BYTES);
    backend::put(&mut io.output, &Authentication::SASL(vec![MECHANISM.into()]));
    io.flush().await?;
    let failed = || SqlError::new(SqlState::INVALID_PASSWORD, format!("password authentication failed for user \"{user}\""));

    let mut first = Body { bytes: password_message(io, place).await?, encoding: Encoding::UTF8 };
    if first.string()? != MECHANISM {
        return Err(violation("client selected an invalid SASL authentication mechanism"));
    }
    let length = first.u32()? as i32;
    let client_first = first.bytes(usize::try_from(length).map_err(|_| violation("malformed SCRAM message"))?)?;
    let known = verifier.and_then(crate::auth::verifier::parse);
    let impostor = known.is_none();
    let made_up_salt = secret.salt_of(user);
    let verifier = known.unwrap_or_else(|| ScramSecret::Verifier {
        salt: made_up_salt,
        iterations: SCRAM_ITERATIONS as usize,
        stored_key: vec![0; 32],
        server_key: vec![0; 32],
    });
    let (server_first, waiting) = ScramServerAuth::new()
        .on_client_first_message_with_secret(&client_first, verifier)
        .map_err(|e| violation(format!("malformed SCRAM message: {e}")))?;
    backend::put(&mut io.output, &Authentication::SASLContinue(server_first.into()));
    io.flush().await?;

    let client_final = password_message(io, place).await?;
    let server_final = waiting.on_client_final_message(&client_final).map_err(|_| failed())?;
    if impostor {
        return Err(failed());
    }
    backend::put(&mut io.output, &Authentication::SASLFinal(server_final.into()));
    Ok(())
}

/// The exchange from before SCRAM, for a user of whose password the MD5 `hash` is stored.
pub(crate) async fn by_md5(io: &mut ClientIo, place: &LoginSlot, user: &str, hash: &str, salt: [u8; 4]) -> Result<()> {
    io.set_max_message_bytes(MAX_AUTH_BYTES);
    backend::put(&mut io.output, &Authentication::MD5Password(salt.to_vec()));
    io.flush().await?;
    let mut answer = Body { bytes: password_message(io, place).await?, encoding: Encoding::UTF8 };
    // Compared are hashes with a salt of this moment: how long it takes tells nothing that could be used again.
    if md5_answer(hash, &salt).is_some_and(|wanted| answer.string().is_ok_and(|given| given == wanted)) {
        return Ok(());
    }
    Err(SqlError::new(SqlState::INVALID_PASSWORD, format!("password authentication failed for user \"{user}\"")))
}

/// Asks for a password in clear, which must be a token for `role`.
pub(crate) async fn by_token(io: &mut ClientIo, place: &LoginSlot, policy: &LoginPolicy, role: &TokenRole<'_>) -> Result<()> {
    io.set_max_message_bytes(MAX_AUTH_BYTES);
    backend::put(&mut io.output, &Authentication::CleartextPassword);
    io.flush().await?;
    let token = Body { bytes: password_message(io, place).await?, encoding: Encoding::UTF8 }.string()?;
    if place.serve(policy.accepts_token(&token, role)).await {
        return Ok(());
    }
    Err(SqlError::new(SqlState::INVALID_PASSWORD, format!("token authentication failed for user \"{}\"", role.user)))
}

async fn password_message(io: &mut ClientIo, place: &LoginSlot) -> Result<Bytes> {
    let Some((tag, body)) = io.message().await? else {
        return Err(SqlError::new(SqlState::CONNECTION_FAILURE, "the client left during authentication"));
    };
    place.heard();
    match decode(tag, body, Encoding::UTF8)? {
        Frontend::Password(body) => Ok(body),
        _ => Err(violation(format!("expected SASL response, got message type {tag}"))),
    }
}
