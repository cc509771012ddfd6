//! A typed client of the HTTP API, for the command line and the gateways.
//!
//! A [`Client`] sends a [`Call`](crate::Call) to any member, and gives a [`Reply`].
//!
//! * `members`: chooses the member that gets a request, and retries at the next one. `link`: the connection to one
//!   member.
//! * `stream`: server-sent events, from a member that still has a leader.
//! * `server`: a member's address, and whether secrets may be sent to it.
//! * `login`, `authority`: the client's token, and the certificate authority that it trusts.

mod authority;
mod calls;
mod error;
mod link;
mod login;
mod members;
mod reply;
mod server;
mod stream;

pub use calls::Client;
pub use error::{CallError, SetupError};
pub use login::{CA_VARIABLE, Login, TOKEN_FILE_VARIABLE, TOKEN_VARIABLE, TokenSource};
pub use reply::{Reply, read};
pub use server::{DEFAULT_ADDRESS, Server, TOKEN_IN_CLEAR_VARIABLE, check_secret, is_loopback};
pub use stream::EventStream;
