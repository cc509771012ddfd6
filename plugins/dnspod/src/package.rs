//! The TTL limits of a zone's DNSPod package (subscription plan).

use crate::entry::Entry;

/// The highest TTL, in seconds.
pub(crate) const MAX_TTL: u32 = 604_800;
/// The smallest TTL that every DNSPod package (subscription plan) accepts. It is used if DNSPod's list of packages
/// lacks the zone's package.
pub(crate) const COMMON_MIN_TTL: u32 = 600;

/// The smallest TTL that the zone's DNSPod package (its subscription plan) allows, if that package is in `packages`.
pub(crate) fn min_ttl(packages: &[Entry], domain: &Entry) -> Option<u32> {
    let grade = domain.grade.as_deref()?;
    let of_domain = |package: &&Entry| {
        // Ignore case: one reply has `DP_FREE` where another has `DP_Free`.
        let known = package.domain_grade.as_deref();
        known.is_some_and(|known| known.eq_ignore_ascii_case(grade))
    };
    let package = packages.iter().find(of_domain)?;
    let min_ttl = u32::try_from(package.min_ttl?).ok()?;
    Some(min_ttl.clamp(1, MAX_TTL))
}

/// Finds the minimum TTL among the limits that DNSPod lists for a zone. The names by which that entry is recognised
/// come from the project dnsmgr.
pub(crate) fn min_ttl_among(limits: &[Entry]) -> Option<u32> {
    let is_it =
        |limit: &&Entry| matches!(limit.name.as_deref(), Some("Min TTL value" | "记录 TTL 最低"));
    let min_ttl: u32 = limits.iter().find(is_it)?.value.as_deref()?.parse().ok()?;
    Some(min_ttl.clamp(1, MAX_TTL))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_package_is_found_whatever_the_case_of_its_code() {
        let entry = |json: serde_json::Value| -> Entry { serde_json::from_value(json).unwrap() };
        let packages = [
            entry(serde_json::json!({ "DomainGrade": "DP_Free", "MinTtl": 600 })),
            entry(serde_json::json!({ "DomainGrade": "DP_Odd" })),
            entry(serde_json::json!({ "DomainGrade": "DP_Zero", "MinTtl": 0 })),
        ];
        let of = |grade: &str| min_ttl(&packages, &entry(serde_json::json!({ "Grade": grade })));
        assert_eq!(of("DP_FREE"), Some(600));
        assert_eq!(of("DP_ZERO"), Some(1));
        assert_eq!(of("DP_ODD"), None);
        assert_eq!(of("DP_NEW"), None);
    }
}
