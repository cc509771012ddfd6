//! The flags of `portolan dns service set` with which a service chooses among its sites.

use clap::Args;
use portolan_dns::SiteCode;
use portolan_lines::FailBack;
use serde_json::{Value, json};

use super::site_changes::{NONE, line, number};
use crate::duration::milliseconds;
use crate::resource::{Fields, given};

/// How a service chooses among its sites. What is not given stays the same.
#[derive(Debug, Default, Args)]
pub(super) struct ChoiceFlags {
    /// The site that serves all of the service's ISP lines, regardless of the sites' own lines; `none` removes it and
    /// the spares
    #[arg(long, value_name = "CODE|none", value_parser = site)]
    primary: Option<Value>,
    /// The sites that take over from the primary, the best first
    #[arg(long, value_name = "CODE,...|none", value_parser = spares)]
    spares: Option<Value>,
    /// Override a site's fields for this service only, such as sh,line=CT:10,line=CU,fallback=none,weight=3; sh,none
    /// removes the override; give one flag for each site
    #[arg(long = "override", value_name = "CODE,FIELD=VALUE,...", value_parser = site_override)]
    overrides: Vec<(String, Value)>,
    /// When a line returns to a site that has recovered; a window is written "02:00-04:00 Asia/Shanghai"
    #[arg(long, value_name = "automatic|manual|WINDOW")]
    fail_back: Option<FailBack>,
    /// The site that serves only while no other site is healthy, such as a maintenance page
    #[arg(long, value_name = "CODE|none", value_parser = site)]
    last_resort: Option<Value>,
    /// Move an ISP line to a site whose latency is lower by at least MARGIN, and keep it there for HOLD, such as
    /// 20ms,5m
    #[arg(long, value_name = "MARGIN[,HOLD]|off", value_parser = fastest)]
    fastest: Option<Value>,
}

impl ChoiceFlags {
    /// The service fields that these flags change.
    pub(super) fn fields(self) -> Fields {
        let no_spares = (self.primary == Some(Value::Null)).then(|| json!([]));
        let overrides = Fields::from_iter(self.overrides);
        given([
            ("primary", self.primary),
            ("spares", self.spares.or(no_spares)),
            ("overrides", (!overrides.is_empty()).then(|| overrides.into())),
            ("fail_back", self.fail_back.map(|it| json!(it))),
            ("last_resort", self.last_resort),
            ("fastest", self.fastest),
        ])
    }
}

/// Parses a site code, or `none`.
fn site(text: &str) -> Result<Value, String> {
    match text {
        NONE => Ok(Value::Null),
        code => Ok(json!(SiteCode::parse(code)?)),
    }
}

/// Parses comma-separated site codes, or `none`.
fn spares(text: &str) -> Result<Value, String> {
    let codes = text.split(',').filter(|_| text != NONE).map(SiteCode::parse);
    Ok(json!(codes.collect::<Result<Vec<_>, _>>()?))
}

/// Parses `--override` into a site code and its overridden fields. Null fields remove the override.
fn site_override(text: &str) -> Result<(String, Value), String> {
    let usage = "write a site's code and its fields, such as sh,line=CT:10,weight=3, or sh,none";
    let (code, given) = text.split_once(',').ok_or(usage)?;
    let (mut fields, mut lines) = (Value::Null, None);
    for field in given.split(',').filter(|_| given != NONE) {
        match field.split_once('=') {
            Some(("line", value)) => {
                let line = Some(line(value)?).filter(|it| !it.is_null());
                lines.get_or_insert_with(Vec::new).extend(line);
            }
            Some((name @ ("fallback" | "weight"), value)) => fields[name] = number(value)?,
            _ => return Err(format!("{field:?} is not line=, fallback= or weight=")),
        }
    }
    if let Some(lines) = lines {
        fields["lines"] = lines.into();
    }
    Ok((SiteCode::parse(code)?.to_string(), fields))
}

/// Parses `--fastest MARGIN[,HOLD]`: how much lower another site's latency must be for it to take over an ISP line, and
/// how long the line then stays there. `off` becomes null.
fn fastest(text: &str) -> Result<Value, String> {
    let mut fields = Value::Null;
    let durations = text.splitn(2, ',').filter(|_| text != "off");
    for (name, duration) in ["margin_ms", "hold_ms"].into_iter().zip(durations) {
        fields[name] = milliseconds(duration)?.into();
    }
    Ok(fields)
}
