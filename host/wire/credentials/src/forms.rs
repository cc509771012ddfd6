//! The forms that a secret can take after a plugin has it encoded and a server echoes it.

use std::collections::BTreeSet;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD, URL_SAFE, URL_SAFE_NO_PAD};

use crate::escaping::Escaping;
use crate::part::Encoding;

/// The shortest secret that is masked. Shorter values would match everywhere by chance, and cannot be secret anyway.
const SHORTEST: usize = 4;

/// A secret of at least this length is also searched for in upper and in lower case. A shorter one might be an ordinary
/// word.
const NO_WORD: usize = 12;

/// A secret that is encoded twice gets very long. So to mask it, responses are searched only for this many characters
/// from its middle.
const EXCERPT: usize = 32;

/// The byte patterns to search for when masking secrets in a text. They do not include escaped spellings of the
/// secrets; for those, see [`Escaping`].
#[derive(Default)]
pub(crate) struct Forms {
    pub(crate) whole: BTreeSet<Vec<u8>>,
    /// Search patterns that find secrets which were encoded twice, in base64 or hexadecimal. Each pattern is only a
    /// piece from the middle of the encoded text. The full texts together would be two hundred times as long as the
    /// secret.
    pub(crate) excerpts: BTreeSet<Vec<u8>>,
}

impl Forms {
    pub(crate) fn add(&mut self, secret: &[u8]) {
        if secret.len() < SHORTEST {
            return;
        }
        for sent in as_sent(secret) {
            let (long, short): (Vec<_>, Vec<_>) =
                encoded(&sent).partition(|form| sent != secret && form.len() > EXCERPT);
            let whole = short.into_iter().chain(quoted(&sent));
            self.whole.extend(whole.filter(|it| it.len() >= SHORTEST));
            let middle = |form: &Vec<u8>| form[(form.len() - EXCERPT) / 2..][..EXCERPT].to_vec();
            self.excerpts.extend(long.iter().map(middle));
        }
    }
}

/// Whether a byte can occur in base64 or hexadecimal text. Such text may surround a fragment of an encoded secret (see
/// [`Forms::excerpts`]).
pub(crate) fn is_encoded(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"+/=-_".contains(&byte)
}

/// The forms in which a plugin can have a secret sent: in each encoding, or as part of a `user:password` pair in
/// base64.
fn as_sent(secret: &[u8]) -> BTreeSet<Vec<u8>> {
    let encoded = Encoding::ALL.map(|encoding| encoding.apply(secret));
    let paired = within_base64(secret, &STANDARD_NO_PAD);
    encoded.into_iter().chain(paired).collect()
}

/// The forms in which a server may echo a secret that it was sent, if it treats the secret as text: unchanged,
/// unescaped or in another letter case, for example.
fn quoted(sent: &[u8]) -> Vec<Vec<u8>> {
    let swapped = |from: u8, to: u8| -> Vec<u8> {
        let swap = |byte: &u8| if *byte == from { to } else { *byte };
        sent.iter().map(swap).collect()
    };
    // Start with three forms of the sent value: unchanged, with each `+` as a space, and with each space as a `+`.
    let mut forms = vec![sent.to_vec(), swapped(b'+', b' '), swapped(b' ', b'+')];
    forms.extend(Escaping::ALL.iter().filter_map(|it| it.undo(sent)));
    forms.extend(Escaping::Percent.undo(&swapped(b'+', b' ')));
    if sent.len() >= NO_WORD {
        forms.extend([sent.to_ascii_lowercase(), sent.to_ascii_uppercase()]);
    }
    forms
}

/// The forms in which a server may echo a value that it treats as bytes: hexadecimal and base64.
fn encoded(sent: &[u8]) -> impl Iterator<Item = Vec<u8>> + use<> {
    let alone = [
        hex::encode(sent),
        hex::encode_upper(sent),
        STANDARD.encode(sent),
        URL_SAFE.encode(sent),
        URL_SAFE_NO_PAD.encode(sent),
    ];
    alone
        .map(String::into_bytes)
        .into_iter()
        .chain(within_base64(sent, &STANDARD_NO_PAD))
        .chain(within_base64(sent, &URL_SAFE_NO_PAD))
}

/// Returns the forms that `value` takes inside a longer base64 text, one for each of its three possible alignments.
/// Characters at the edges are left out if they also depend on neighbouring bytes.
fn within_base64(value: &[u8], engine: &impl Engine) -> [Vec<u8>; 3] {
    [(0, 0), (1, 2), (2, 3)].map(|(offset, shared_with_before)| {
        let bytes = [&[0; 2][..offset], value].concat();
        let wholly_known = bytes.len() * 8 / 6;
        engine.encode(bytes)[shared_with_before..wholly_known].into()
    })
}
