//! Receives a form, URL-encoded or with a file, within limits of size and time.

use std::convert::Infallible;
use std::time::Duration;

use axum::body::{Body, Bytes, HttpBody as _, to_bytes};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use futures_util::stream;
use multer::Multipart;
use portolan_types::{Message, message};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;

use super::{Form, MOST_FIELDS, Upload};
use crate::failure::Failure;
use crate::visitor::Visitor;

/// The size limit, in bytes, of a form sent by a visitor who is not signed in. Forms this small do not count against
/// the limit on concurrent large forms (`LARGE_FORMS`).
pub(crate) const SMALL: usize = 64 << 10;
/// The size limit of a form without a file. It fits the largest value of a key, 1.5 MiB, with each byte
/// percent-encoded.
const LARGE: usize = 5 << 20;
pub(super) const LARGEST_FILE: usize = 8 << 20;
/// The size limit of a form with a file upload. It has room for the largest allowed file, plus a base64 copy of the
/// file that the user chose before.
const WITH_FILE: usize = 20 << 20;
const ARRIVES_WITHIN: Duration = Duration::from_secs(30);

/// Limits how many large forms are in memory at once.
static LARGE_FORMS: Semaphore = Semaphore::const_new(8);

impl Form {
    /// Reads a URL-encoded form of at most `limit` bytes.
    pub(crate) async fn read(body: Body, limit: usize) -> Result<Self, Failure> {
        let (_room, bytes) = wait_for(body, limit).await?;
        let mut pairs = Vec::new();
        for (name, value) in form_urlencoded::parse(&bytes) {
            add(&mut pairs, &name, &value)?;
        }
        Ok(Self { _room, ..Self::new(pairs)? })
    }

    /// Reads a signed-in visitor's form in either encoding, and restores the file and passwords that were kept from an
    /// earlier submission.
    pub(crate) async fn receive(visitor: &Visitor, body: Body) -> Result<Self, Failure> {
        let media_type = visitor.header("content-type").unwrap_or_default();
        let mut form = match multer::parse_boundary(media_type) {
            Ok(boundary) => Self::read_parts(body, boundary).await?,
            Err(_) => Self::read(body, LARGE).await?,
        };
        form.open_secrets(visitor.token.as_deref());
        Ok(form)
    }

    /// Reads `multipart/form-data`. HTML cannot prefill a file input, so a page that is shown again keeps the file in
    /// the field `kept-file:NAME`, in base64.
    pub(super) async fn read_parts(body: Body, boundary: String) -> Result<Self, Failure> {
        let malformed = |error: multer::Error| Failure::field("form", Message::verbatim(error));
        let (_room, bytes) = wait_for(body, WITH_FILE).await?;
        let mut parts = Multipart::new(stream::iter([Ok::<_, Infallible>(bytes)]), boundary);
        let (mut pairs, mut chosen, mut kept) = (Vec::new(), None, None);
        while let Some(part) = parts.next_field().await.map_err(malformed)? {
            let name = part.name().unwrap_or_default().to_owned();
            let file_name = part.file_name().map(str::to_owned);
            let bytes = part.bytes().await.map_err(malformed)?;
            if let Some(file_name) = file_name {
                add(&mut pairs, &name, "")?;
                // If no file is chosen, browsers send an empty file without a name.
                chosen = (!file_name.is_empty()).then_some((file_name, bytes));
            } else if let Some(file_name) = name.strip_prefix("kept-file:") {
                let bytes = BASE64.decode(&bytes).ok();
                kept = bytes.map(|bytes| (file_name.to_owned(), Bytes::from(bytes)));
            } else {
                add(&mut pairs, &name, &String::from_utf8_lossy(&bytes))?;
            }
        }
        Ok(Self {
            upload: chosen.or(kept).map(|(name, bytes)| Upload { name, bytes }),
            _room,
            ..Self::new(pairs)?
        })
    }

    /// The uploaded file's name and base64 content, for the hidden field `kept-file:NAME`.
    pub(super) fn file_to_keep(&self) -> Option<(&str, String)> {
        let upload = self.upload.as_ref()?;
        let fits = upload.bytes.len() <= LARGEST_FILE;
        fits.then(|| (upload.name.as_str(), BASE64.encode(&upload.bytes)))
    }
}

async fn wait_for(
    body: Body,
    limit: usize,
) -> Result<(Option<SemaphorePermit<'static>>, Bytes), Failure> {
    let announced = body.size_hint().upper().unwrap_or(u64::MAX);
    let reading = async {
        let room = match limit > SMALL && announced > SMALL as u64 {
            true => LARGE_FORMS.acquire().await.ok(),
            false => None,
        };
        (room, to_bytes(body, limit).await)
    };
    let late = Failure::SlowForm(ARRIVES_WITHIN.as_secs());
    let (room, bytes) = timeout(ARRIVES_WITHIN, reading).await.or(Err(late))?;
    Ok((room, bytes.or(Err(Failure::TooLarge(limit)))?))
}

fn add(pairs: &mut Vec<(String, String)>, name: &str, value: &str) -> Result<(), Failure> {
    if pairs.len() == MOST_FIELDS {
        return Err(Failure::field("form", message!("console-too-many-fields", "too many fields")));
    }
    // Browsers send each line break as CR LF.
    pairs.push((name.to_owned(), value.replace("\r\n", "\n")));
    Ok(())
}
