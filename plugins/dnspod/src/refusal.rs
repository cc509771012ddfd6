//! Interprets DNSPod's error codes. Nearly all errors come with HTTP status 200.

use portolan_plugin::{
    dns::{Error, Throttle},
    http::{Effect, Response},
    records::Failure,
};

/// How long to wait after `OperationIsTooFrequent`, according to the service's message.
const TOO_FREQUENT_MS: u32 = 60_000;

/// Converts DNSPod's error reply to a `Failure`. `text` describes the refused call, with the error code and message.
pub(crate) fn failure(
    response: &Response,
    effect: Effect,
    code: &str,
    message: &str,
    text: String,
) -> Failure {
    Failure::Other(match code {
        "InvalidParameter.DomainRecordExist" => return Failure::Duplicate(Error::Conflict(text)),
        "InvalidParameter.RecordIdInvalid" => return Failure::Gone(Error::NotFound(text)),
        "InvalidParameter.OperationIsTooFrequent" => Error::Throttled(Throttle {
            message: text,
            retry_after_ms: response.retry_after_ms().or(Some(TOO_FREQUENT_MS)),
        }),
        "FailedOperation.FrequencyLimit" => response.throttled(text),
        // The daemon's clock differs from the service's by more than five minutes.
        "AuthFailure.SignatureExpire" => Error::Auth(format!("{text}; check the daemon's clock")),
        "FailedOperation.NotDomainOwner"
        | "InvalidParameter.DomainIdInvalid"
        | "InvalidParameterValue.DomainNotExists" => Error::NotFound(text),
        "InvalidParameter.DomainInEffectOrInvalidated"
        | "InvalidParameter.DomainNotAllowedModifyRecords" => Error::Conflict(text),
        "InvalidParameter.RequestIpLimited"
        | "FailedOperation.LoginAreaNotAllowed"
        | "FailedOperation.LoginFailed"
        | "FailedOperation.LoginTimeout"
        | "FailedOperation.NotResourceOwner" => Error::Auth(text),
        // Despite their prefixes, these codes mean an invalid value, not an exhausted quota.
        "LimitExceeded.AtNsRecordLimit"
        | "LimitExceeded.RecordTtlLimit"
        | "OperationDenied.IPInBlacklistNotAllowed" => Error::Invalid(text),
        // There is no documented code for conflicting records, so look for "conflict" in the message, in Chinese or
        // English.
        _ if message.contains("冲突") || message.contains("onflict") => Error::Conflict(text),
        "FailedOperation"
        | "FailedOperation.TemporaryError"
        | "FailedOperation.UnknowError"
        | "InvalidParameter.OperateFailed" => effect.lost(text),
        _ => match code.split('.').next().unwrap_or_default() {
            "AuthFailure" | "UnauthorizedOperation" | "OperationDenied" => Error::Auth(text),
            "RequestLimitExceeded" => response.throttled(text),
            "LimitExceeded" => Error::Quota(text),
            "ResourceNotFound" => Error::NotFound(text),
            "FailedOperation" => Error::Conflict(text),
            "UnsupportedOperation" => Error::Unsupported(text),
            "InternalError" | "ResourceUnavailable" | "ServiceUnavailable" => effect.lost(text),
            _ => Error::Invalid(text),
        },
    })
}
