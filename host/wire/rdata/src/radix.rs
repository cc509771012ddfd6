//! Hexadecimal and base 64 (RFC 4648), implemented here to keep WebAssembly components small.

const ALPHABET: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

/// The octets of hexadecimal digits in either case, with blanks anywhere; none if the text has anything
/// else.
pub(crate) fn from_hex(text: &str) -> Option<Vec<u8>> {
    let digits: Option<Vec<u8>> = text
        .chars()
        .filter(|c| !c.is_ascii_whitespace())
        .map(|c| c.to_digit(16).and_then(|digit| u8::try_from(digit).ok()))
        .collect();
    let digits = digits?;
    let (pairs, odd) = digits.as_chunks();
    odd.is_empty().then(|| pairs.iter().map(|[high, low]| high << 4 | low).collect())
}

/// Appends octets as lower-case hexadecimal digits.
pub(crate) fn push_hex(text: &mut String, octets: &[u8]) {
    for octet in octets {
        for digit in [octet >> 4, octet & 15] {
            text.extend(char::from_digit(u32::from(digit), 16));
        }
    }
}

/// The octets of a text in base 64, with blanks anywhere; none if the text has anything else.
pub(crate) fn from_base64(text: &str) -> Option<Vec<u8>> {
    let mut digits: Vec<u8> = text.bytes().filter(|b| !b.is_ascii_whitespace()).collect();
    if !digits.len().is_multiple_of(4) {
        return None;
    }
    let padding = digits.iter().rev().take_while(|b| **b == b'=').count();
    if padding > 2 {
        return None;
    }
    digits.truncate(digits.len() - padding);
    let mut octets = Vec::with_capacity(digits.len() * 3 / 4);
    for group in digits.chunks(4) {
        let mut bits = 0_u32;
        for digit in group {
            let value = ALPHABET.iter().position(|known| known == digit)?;
            bits = bits << 6 | u32::try_from(value).ok()?;
        }
        bits <<= 6 * (4 - group.len());
        let [_, octets_of_group @ ..] = bits.to_be_bytes();
        octets.extend_from_slice(&octets_of_group[..group.len() - 1]);
    }
    Some(octets)
}

/// Appends octets in base 64.
pub(crate) fn push_base64(text: &mut String, octets: &[u8]) {
    for group in octets.chunks(3) {
        let mut padded = [0; 4];
        padded[1..=group.len()].copy_from_slice(group);
        let bits = u32::from_be_bytes(padded);
        for place in 0..4 {
            let digit = (bits >> (18 - 6 * place)) & 63;
            text.push(match place <= group.len() {
                true => char::from(ALPHABET[digit as usize]),
                false => '=',
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The test vectors are from RFC 4648, section 10.
    #[test]
    fn base_64_round_trips() {
        for (octets, expected) in
            [("", ""), ("f", "Zg=="), ("fo", "Zm8="), ("foo", "Zm9v"), ("foobar", "Zm9vYmFy")]
        {
            let mut text = String::new();
            push_base64(&mut text, octets.as_bytes());
            assert_eq!(text, expected);
            assert_eq!(from_base64(expected).unwrap(), octets.as_bytes());
        }
        assert_eq!(from_base64("Zm9v YmFy").unwrap(), b"foobar");
        for wrong in ["Zg", "Zg=", "Z===", "Zm9-", "===="] {
            assert_eq!(from_base64(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn hexadecimal_round_trips() {
        assert_eq!(from_hex("00 fF").unwrap(), [0, 255]);
        let mut text = String::new();
        push_hex(&mut text, &[0, 255]);
        assert_eq!(text, "00ff");
        assert_eq!((from_hex("0"), from_hex("0g")), (None, None));
    }
}
