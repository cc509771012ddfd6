//! LOC records, which give a place on Earth (RFC 1876). All numbers are integers: thousandths of a second of arc, or
//! centimetres.

use crate::field::number;
use crate::text::Words;

/// The encoded latitude of the equator, and longitude of the prime meridian.
const ORIGIN: u32 = 1 << 31;
/// Altitudes are counted from 100 km below the surface, in centimetres.
const DEPTH: i64 = 10_000_000;
/// A degree, a minute and a second, in thousandths of a second.
const UNITS: [u32; 3] = [3_600_000, 60_000, 1_000];
/// Size and precisions if they are omitted: 1 m, 10 km, 10 m (RFC 1876 §3).
const DEFAULTS: [u64; 3] = [100, 1_000_000, 1_000];

pub(crate) fn encode(words: &mut Words<'_>, data: &mut Vec<u8>) -> Result<(), String> {
    let latitude = angle(words, ["N", "S"], 90)?;
    let longitude = angle(words, ["E", "W"], 180)?;
    let word = words.word()?.ok_or("has no altitude")?;
    let (below, height) = match word.strip_prefix('-') {
        Some(height) => (true, height),
        None => (false, word),
    };
    let height = i64::try_from(metres(height)?).map_err(|_| too_far(word))?;
    let altitude = DEPTH + if below { -height } else { height };
    let altitude = u32::try_from(altitude).map_err(|_| too_far(word))?;
    // The version field of a LOC record is always 0.
    data.push(0);
    for default in DEFAULTS {
        let written = words.word()?.map(metres).transpose()?;
        data.push(mantissa(written.unwrap_or(default))?);
    }
    for number in [latitude, longitude, altitude] {
        data.extend(number.to_be_bytes());
    }
    Ok(())
}

pub(crate) fn decode(data: [u8; 16], text: &mut String) -> Option<()> {
    let [version, sizes @ .., _, _, _, _, _, _, _, _, _, _, _, _] = data;
    let number = |at: usize| Some(u32::from_be_bytes(*data.get(at..)?.first_chunk()?));
    if version != 0 {
        return None;
    }
    push_angle(text, number(4)?, ["N", "S"], 90)?;
    text.push(' ');
    push_angle(text, number(8)?, ["E", "W"], 180)?;
    let altitude = i64::from(number(12)?) - DEPTH;
    text.push_str(if altitude < 0 { " -" } else { " " });
    push_metres(text, altitude.unsigned_abs());
    for size in sizes {
        let (digit, power) = (size >> 4, size & 15);
        (digit <= 9 && power <= 9).then_some(())?;
        text.push(' ');
        push_metres(text, u64::from(digit) * 10_u64.pow(power.into()));
    }
    Some(())
}

/// Parses a latitude or longitude: degrees, optional minutes and seconds, and a direction.
fn angle(words: &mut Words<'_>, sides: [&str; 2], most: u32) -> Result<u32, String> {
    let [positive, negative] = sides;
    let mut angle = 0;
    let mut units = UNITS.iter();
    loop {
        let word = words.word()?.unwrap_or_default();
        let side = word.to_ascii_uppercase();
        if side == positive || side == negative {
            if angle > most * UNITS[0] || units.len() == UNITS.len() {
                return Err(format!("is not up to {most} degrees before {side}"));
            }
            return Ok(if side == positive { ORIGIN + angle } else { ORIGIN - angle });
        }
        let Some(unit) = units.next() else {
            return Err(format!("has `{word}` where {positive} or {negative} belongs"));
        };
        let below = if *unit == UNITS[0] { most } else { 59 };
        angle += match word.split_once('.') {
            Some((whole, part)) if *unit == UNITS[2] => {
                number(whole, below)? * unit + thousandths(part)?
            }
            _ => number(word, below)? * unit,
        };
    }
}

fn push_angle(text: &mut String, number: u32, sides: [&str; 2], most: u32) -> Option<()> {
    let angle = number.abs_diff(ORIGIN);
    (angle <= most * UNITS[0]).then_some(())?;
    let [degree, minute, second] = UNITS;
    let side = if number >= ORIGIN { sides[0] } else { sides[1] };
    let (degrees, minutes) = (angle / degree, angle % degree / minute);
    let (seconds, part) = (angle % minute / second, angle % second);
    text.push_str(&format!("{degrees} {minutes} {seconds}.{part:03} {side}"));
    Some(())
}

fn thousandths(digits: &str) -> Result<u32, String> {
    if !(1..=3).contains(&digits.len()) {
        return Err(format!("has a part of `.{digits}`, and a second has three places"));
    }
    Ok(number(digits, 999)? * 10_u32.pow(3 - digits.len() as u32))
}

/// Parses a length in metres, such as `12.34m` or `12`, into centimetres.
fn metres(word: &str) -> Result<u64, String> {
    let text = word.strip_suffix(['m', 'M']).unwrap_or(word);
    let (whole, part) = text.split_once('.').unwrap_or((text, "0"));
    let digits = part.len();
    if !(1..=2).contains(&digits) {
        return Err(format!("has `{word}`, and a metre has two places"));
    }
    let part = number(part, 99)? * if digits == 1 { 10 } else { 1 };
    Ok(u64::from(number(whole, u32::MAX)?) * 100 + u64::from(part))
}

fn push_metres(text: &mut String, centimetres: u64) {
    text.push_str(&format!("{}.{:02}m", centimetres / 100, centimetres % 100));
}

/// Encodes a size as a LOC record stores it: one digit and a power of ten.
fn mantissa(mut centimetres: u64) -> Result<u8, String> {
    let mut power = 0;
    while centimetres >= 10 {
        centimetres /= 10;
        power += 1;
    }
    match power {
        0..=9 => Ok((centimetres as u8) << 4 | power),
        _ => Err("has a size above 90000000 m".to_owned()),
    }
}

fn too_far(word: &str) -> String {
    format!("has the altitude `{word}`, which is out of bounds")
}
