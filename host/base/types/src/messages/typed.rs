//! Lets `message!` choose an argument's kind by autoref specialization. The macro calls
//! `(&&&&Given(value)).argument()`, and the compiler picks the first of these traits that applies, because each needs
//! one reference less.

use std::fmt::Display;

use super::{Argument, ToMessage};

pub struct Given<'a, T: ?Sized>(pub &'a T);

macro_rules! levels {
    ($($level:ident for $given:ty where T: $bound:path, |$value:ident| $argument:expr;)*) => {$(
        pub trait $level {
            fn argument(&self) -> Argument;
        }

        impl<T: $bound + ?Sized> $level for $given {
            fn argument(&self) -> Argument {
                let $value = self.0;
                $argument
            }
        }
    )*};
}

levels! {
    AsMessage for &&&Given<'_, T> where T: ToMessage, |value| value.to_message().into();
    AsNumber for &&Given<'_, T> where T: Integer, |value| Argument::Number(value.number());
    AsError for &Given<'_, T> where T: std::error::Error, |value| Argument::Verbatim { text: value.to_string() };
    AsText for Given<'_, T> where T: Display, |value| Argument::Text(value.to_string());
}

pub trait Integer {
    fn number(&self) -> serde_json::Number;
}

impl<T: Integer> Integer for &T {
    fn number(&self) -> serde_json::Number {
        T::number(self)
    }
}

macro_rules! integers {
    ($($integer:ty),*) => {$(
        impl Integer for $integer {
            fn number(&self) -> serde_json::Number {
                (*self).into()
            }
        }
    )*};
}

integers!(u8, u16, u32, u64, usize, i32, i64);
