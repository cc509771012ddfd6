//! Helpers that consume octets from the front of wire data, or append them.

/// Removes this many octets from the front.
pub(crate) fn take<const N: usize>(data: &mut &[u8]) -> Option<[u8; N]> {
    let (taken, after) = data.split_first_chunk::<N>()?;
    *data = after;
    Some(*taken)
}

/// Removes one length-prefixed DNS character-string from the front of `data`, and returns its content.
pub(crate) fn string<'a>(data: &mut &'a [u8]) -> Option<&'a [u8]> {
    let [length] = take(data)?;
    let (string, after) = data.split_at_checked(length.into())?;
    *data = after;
    Some(string)
}

/// Appends a character-string (RFC 1035 §3.3).
pub(crate) fn push_string(data: &mut Vec<u8>, string: &[u8]) -> Result<(), String> {
    let length = u8::try_from(string.len()).map_err(|_| "is longer than 255 octets".to_owned())?;
    data.push(length);
    data.extend_from_slice(string);
    Ok(())
}
