//! The file of `--backup-s3-config`: a section for each bucket that the node may use, with the setting names of AWS's own files.
//!
//! ```text
//!   [shop-backups]
//!   region = eu-central-1
//!   aws_access_key_id = …
//!   aws_secret_access_key = …
//! ```
//! Errors name lines by their numbers, since a line may hold a secret.

use std::collections::BTreeMap;

use ini::{Ini, ParseOption};
use object_store::aws::AmazonS3Builder;

const ENDPOINT: &str = "endpoint_url";
const REGION: &str = "region";
const ADDRESSING: &str = "addressing_style";
const KEY_ID: &str = "aws_access_key_id";
const SECRET: &str = "aws_secret_access_key";
const TOKEN: &str = "aws_session_token";
const SOURCE: &str = "credential_source";
const SETTINGS: [&str; 7] = [ENDPOINT, REGION, ADDRESSING, KEY_ID, SECRET, TOKEN, SOURCE];

/// The settings of one bucket. It has no `Debug`, so that no log can show them.
pub(super) struct BucketConfig(BTreeMap<&'static str, String>);

impl BucketConfig {
    /// The section of `bucket` in the text of the file.
    pub fn find(text: &str, bucket: &str) -> Result<BucketConfig, String> {
        let (mut found, mut section) = (None, None);
        // Line by line, because the parser would join a line to the next one, and knows no line numbers of settings.
        for (line, number) in text.lines().zip(1..) {
            let malformed =
                || format!("line {number} is neither [BUCKET] nor NAME = VALUE below one; the names are {}", SETTINGS.join(", "));
            let verbatim = ParseOption { enabled_quote: false, enabled_escape: false, ..ParseOption::default() };
            let parsed = Ini::load_from_str_opt(line.trim(), verbatim).map_err(|_| malformed())?;
            section = parsed.sections().flatten().next().map(str::to_owned).or(section);
            for (name, value) in parsed.iter().flat_map(|(_, settings)| settings.iter()) {
                let is_valid = section.is_some() && !value.is_empty() && value.bytes().all(|byte| byte.is_ascii_graphic());
                let name = SETTINGS.into_iter().find(|known| *known == name && is_valid).ok_or_else(malformed)?;
                if section.as_deref() == Some(bucket) {
                    found.get_or_insert_with(BTreeMap::new).insert(name, value.to_owned());
                }
            }
        }
        found.map(BucketConfig).ok_or_else(|| format!("it has no settings for bucket \"{bucket}\""))
    }

    fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// The values that no message may repeat.
    pub fn secrets(&self) -> Vec<String> {
        [KEY_ID, SECRET, TOKEN].into_iter().filter_map(|name| self.0.get(name).cloned()).collect()
    }

    /// Whether the endpoint is reached without TLS.
    pub(crate) fn is_plain_http(&self) -> bool {
        self.get(ENDPOINT).is_some_and(|url| url.starts_with("http://"))
    }

    /// Without `credential_source`, the client never looks at the environment or at a metadata service.
    pub fn builder(&self) -> Result<AmazonS3Builder, String> {
        let mut builder = match (self.get(KEY_ID), self.get(SECRET), self.get(TOKEN), self.get(SOURCE)) {
            (Some(id), Some(secret), token, None) => {
                let builder = AmazonS3Builder::new().with_access_key_id(id).with_secret_access_key(secret);
                token.into_iter().fold(builder, AmazonS3Builder::with_token)
            }
            (None, None, None, Some("environment")) => AmazonS3Builder::from_env(),
            _ => return Err(format!("a bucket needs either {KEY_ID} and {SECRET}, or {SOURCE} = environment")),
        };
        if let Some(region) = self.get(REGION) {
            if !region.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_')) {
                return Err(format!("{REGION} is not the name of a region"));
            }
            builder = builder.with_region(region);
        }
        if let Some(url) = self.get(ENDPOINT) {
            let is_http = url.parse::<ureq::http::Uri>().is_ok_and(|uri| matches!(uri.scheme_str(), Some("http" | "https")));
            if !is_http || url.contains(['@', '?', '#']) {
                return Err(format!("{ENDPOINT} is not of the form https://HOST[:PORT]"));
            }
            builder = builder.with_config(object_store::aws::AmazonS3ConfigKey::S3Endpoint, url);
        }
        match self.get(ADDRESSING) {
            None => Ok(builder),
            Some(style @ ("path" | "virtual")) => Ok(builder.with_virtual_hosted_style_request(style == "virtual")),
            Some(_) => Err(format!("{ADDRESSING} is neither path nor virtual")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bucket_has_its_own_settings_and_explicit_credentials() {
        let keys = "aws_access_key_id = id\naws_secret_access_key = hush==\n";
        let check = |text: String| BucketConfig::find(&text, "b").and_then(|config| config.builder().map(|_| config.secrets()));
        assert_eq!(check(format!("[a]\naws_session_token = t\n# b\n[b]\n{keys}")), Ok(vec!["id".into(), "hush==".into()]));
        let failures = [
            (format!("[a]\n{keys}"), "no settings for bucket \"b\""),
            (format!("[a]\n{keys}[b]\nregion = eu"), "a bucket needs either"),
            (format!("[b]\n{keys}hush"), "line 4 is neither"),
            (format!("[b]\nhush\n{keys}"), "line 2 is neither"),
            (format!("[b]\n{keys}hush==\n"), "line 4 is neither"),
            (format!("[b]\n{keys}  hush\n"), "line 4 is neither"),
            (keys.to_owned(), "line 1 is neither"),
            (format!("[b]\n{keys}endpoint_url = http://id:hush@127.0.0.1"), "endpoint_url is not"),
        ];
        for (text, expected) in failures {
            let error = check(text).unwrap_err();
            assert!(error.contains(expected) && !error.contains("hush"), "{error}");
        }
    }
}
