//! Files from web servers: components, indexes, and the signatures beside them.
//!
//! Only the command line downloads. A daemon receives the bytes, so a client cannot make it fetch an arbitrary URL.

use std::time::Duration;

use portolan_api_types::client::is_loopback;
use portolan_types::text::Kind;
use reqwest::redirect::{Attempt, Policy};
use reqwest::{Client, Response, StatusCode, Url};

use crate::ClientError;

const MAX_REDIRECTS: usize = 5;
const MAX_SIGNATURE_BYTES: usize = 16 << 10;
const CONNECT_WITHIN: Duration = Duration::from_secs(10);
const MAX_SILENCE: Duration = Duration::from_secs(60);
const MAX_TIME: Duration = Duration::from_secs(30 * 60);

/// A URL that is allowed for downloads: HTTPS, or plain HTTP to this machine.
#[derive(Debug, Clone)]
pub(super) struct WebFile(Url);

impl WebFile {
    /// Parses a URL. None if the text has no scheme, and so is no URL. Errors do not quote the text, because it may
    /// contain a password.
    pub(super) fn parse(text: &str) -> Result<Option<Self>, ClientError> {
        let is_scheme = |it: &str| it.chars().all(|c| c.is_ascii_alphabetic());
        if !text.split_once("://").is_some_and(|it| is_scheme(it.0)) {
            return Ok(None);
        }
        let wrong = |reason: &str| ClientError::Usage(format!("cannot use the URL: {reason}"));
        let url = Url::parse(text).map_err(|error| wrong(&error.to_string()))?;
        check(&url).map_err(wrong)?;
        Ok(Some(Self(url)))
    }

    /// The URL for messages, without the query, which may contain a token.
    pub(super) fn name(&self) -> String {
        format!("{}{}", self.0.origin().ascii_serialization(), self.0.path())
    }

    /// The file, of at most `max_bytes`, and the text of the signature beside it if there is one.
    pub(super) async fn download(
        &self,
        max_bytes: usize,
    ) -> Result<(Vec<u8>, Option<String>), ClientError> {
        let client = self.client()?;
        let response = self.get(&client).await?;
        let Some(file) = self.body(response, max_bytes).await? else {
            return Err(self.failed(&format!("it is larger than {} MiB", max_bytes >> 20)));
        };
        let mut beside = self.clone();
        beside.0.set_path(&format!("{}.minisig", self.0.path()));
        Ok((file, beside.signature(&client).await?))
    }

    async fn signature(&self, client: &Client) -> Result<Option<String>, ClientError> {
        let response = self.get(client).await?;
        // Object stores answer 403 for a missing file, and for a query that was signed for a different file.
        let missing = [StatusCode::NOT_FOUND, StatusCode::GONE, StatusCode::FORBIDDEN];
        if missing.contains(&response.status()) {
            return Ok(None);
        }
        let body = self.body(response, MAX_SIGNATURE_BYTES).await?;
        let text = body.and_then(|body| portolan_types::text::decode(body, Kind::Key).ok());
        // Some servers answer every path with a page, so accept only text that looks like a minisign signature.
        Ok(text.filter(|text| text.starts_with("untrusted comment:")))
    }

    fn client(&self) -> Result<Client, ClientError> {
        let tls =
            portolan_tls::public_https(None).map_err(|error| self.failed(&error.to_string()))?;
        let mut builder = Client::builder()
            .tls_backend_preconfigured(tls)
            .redirect(Policy::custom(follow))
            .referer(false)
            .connect_timeout(CONNECT_WITHIN)
            .read_timeout(MAX_SILENCE)
            .timeout(MAX_TIME)
            .user_agent(concat!("portolan/", env!("CARGO_PKG_VERSION")));
        if is_loopback(&self.0) {
            builder = builder.no_proxy();
        }
        builder.build().map_err(|error| self.broken(error))
    }

    async fn get(&self, client: &Client) -> Result<Response, ClientError> {
        let sent = client.get(self.0.clone()).send().await;
        sent.map_err(|error| self.broken(error))
    }

    /// Reads a response body. Returns None as soon as the body is known to exceed `max_bytes`.
    async fn body(
        &self,
        mut response: Response,
        max_bytes: usize,
    ) -> Result<Option<Vec<u8>>, ClientError> {
        if response.status() != StatusCode::OK {
            return Err(self.failed(&format!("the server answers {}", response.status())));
        }
        if response.content_length() > Some(max_bytes as u64) {
            return Ok(None);
        }
        let mut body = Vec::new();
        while let Some(chunk) = response.chunk().await.map_err(|it| self.broken(it))? {
            if body.len() + chunk.len() > max_bytes {
                return Ok(None);
            }
            body.extend_from_slice(&chunk);
        }
        Ok(Some(body))
    }

    fn broken(&self, error: reqwest::Error) -> ClientError {
        let cause = portolan_types::messages::root_cause(&error.without_url());
        match cause.contains("UnknownIssuer") {
            true => self.failed(
                "its certificate is not publicly trusted; name the file of its authority in SSL_CERT_FILE",
            ),
            false => self.failed(&cause),
        }
    }

    fn failed(&self, reason: &str) -> ClientError {
        ClientError::Failed(format!("cannot download {}: {reason}", self.name()))
    }
}

fn check(url: &Url) -> Result<(), &'static str> {
    if !url.username().is_empty() || url.password().is_some() {
        return Err("it has a login; download the file with another tool, and name the file");
    }
    match url.scheme() {
        "https" => Ok(()),
        "http" if is_loopback(url) => Ok(()),
        _ => Err("it must begin with https://; plain HTTP is only for this machine"),
    }
}

fn follow(attempt: Attempt<'_>) -> reqwest::redirect::Action {
    let was_secure = attempt.previous().iter().any(|it| it.scheme() == "https");
    if attempt.previous().len() > MAX_REDIRECTS {
        attempt.error(format!("it is redirected more than {MAX_REDIRECTS} times"))
    } else if was_secure && attempt.url().scheme() != "https" {
        attempt.error("it is redirected from HTTPS to a URL without it")
    } else if let Err(reason) = check(attempt.url()) {
        attempt.error(format!("it is redirected to a URL that is refused: {reason}"))
    } else {
        attempt.follow()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_http_is_only_for_this_machine_and_no_secret_is_repeated() {
        let name = |text| match WebFile::parse(text) {
            Ok(file) => file.map_or("a file".to_owned(), |it| it.name()),
            Err(error) => error.to_string(),
        };
        assert_eq!(name("HTTPS://a.example/b?token=sesame"), "https://a.example/b");
        assert_eq!(name("http://[::1]:8000/b"), "http://[::1]:8000/b");
        assert_eq!(name("./https://b"), "a file");
        for (url, reason) in [
            ("http://a.example/sesame", "only for this machine"),
            ("http://localhost.a.example/", "only for this machine"),
            ("ftp://localhost/", "must begin with https://"),
            ("https://me:sesame@a.example/", "it has a login"),
            ("https://me:sesame/@a.example/", "invalid port"),
        ] {
            let error = name(url);
            assert!(error.contains(reason) && !error.contains("sesame"), "{error}");
        }
    }
}
