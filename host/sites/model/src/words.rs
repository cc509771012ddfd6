//! Displays kinds and states with the same word as in JSON.

use std::fmt;

use serde::Serialize as _;

macro_rules! display_as_serialized {
    ($($name:ident)*) => {$(
        impl fmt::Display for crate::$name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.serialize(f)
            }
        }
    )*};
}

display_as_serialized! {
    DependencyKind Grounds Proof Direction InstanceRole LossRule Moment Occasion Order Phase PlanAction PlanState RiskKind SiteChange StepKind StepState WindowAction
}
