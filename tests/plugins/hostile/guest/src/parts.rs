//! Texts with credentials: `<NAME ENCODING>`, or `<USER PASSWORD>` for a pair of two.

use crate::bindings::{
    exports::portolan::dns::provider::Error,
    portolan::plugin::{
        credentials::{self, Algorithm, Encoding, Hash, HmacChain, HmacStep, Part, Secret, Word},
        http::{self, PartsRequest, Request, Response},
    },
};

fn parts(text: &str) -> Vec<Part> {
    let part = |(index, piece): (usize, &str)| match index % 2 {
        0 => Part::Text(piece.into()),
        _ => secret(piece),
    };
    text.split(['<', '>']).enumerate().map(part).collect()
}

fn secret(text: &str) -> Part {
    let (name, how) = text.split_once(' ').unwrap();
    let encoding = match how {
        "raw" => Encoding::Raw,
        "base64" => Encoding::Base64,
        "base64url" => Encoding::Base64url,
        "hex" => Encoding::Hex,
        "json" => Encoding::Json,
        "form" => Encoding::Form,
        other => {
            return Part::BasicPair([name, other].map(|it| Word::Credential(it.into())).into());
        }
    };
    Part::Secret(Secret { name: name.into(), encoding })
}

pub(crate) fn send(request: Request) -> Result<Response, http::Error> {
    let headers = request.headers.into_iter();
    http::send_parts(&PartsRequest {
        method: request.method,
        url: parts(&request.url),
        headers: headers.map(|(name, value)| (name, parts(&value))).collect(),
        body: parts(str::from_utf8(&request.body).unwrap()),
    })
}

/// `KEY|STEP|STEP`
pub(crate) fn hmac(text: &str) -> Result<(String, String), Error> {
    let mut texts = text.split('|').map(parts);
    told(credentials::hmac(&HmacChain {
        hash: Hash::Sha256,
        key: texts.next().unwrap(),
        steps: texts.map(|message| HmacStep { message, encoding: Encoding::Raw }).collect(),
    }))
}

pub(crate) fn digest(text: &str) -> Result<(String, String), Error> {
    told(credentials::digest(Hash::Sha512, &parts(text)))
}

/// `TEXT` for a hash, or `KEY|STEP` for an HMAC.
pub(crate) fn md5(text: &str) -> Result<(String, String), Error> {
    let Some((key, message)) = text.split_once('|') else {
        return told(credentials::md5(&parts(text)));
    };
    let step = HmacStep { message: parts(message), encoding: Encoding::Raw };
    told(credentials::hmac_md5(&parts(key), &[step]))
}

/// Signs the empty message.
pub(crate) fn sign(credential: &str) -> Result<(String, String), Error> {
    told(credentials::sign(credential, Algorithm::Ed25519, &[]))
}

fn told(result: Result<Vec<u8>, credentials::Error>) -> Result<(String, String), Error> {
    match result {
        Ok(bytes) => Ok((crate::hex(&bytes), String::new())),
        Err(credentials::Error::Denied(text)) => Err(Error::Denied(text)),
        Err(credentials::Error::Invalid(text)) => Err(Error::Invalid(text)),
    }
}
