//! The option `--nats` of `explore` and `relay`.

use async_nats::{ConnectError, ConnectErrorKind, ConnectOptions, ServerAddr};
use percent_encoding::percent_decode_str;

use crate::failure::Failure;

/// The address of a NATS server.
#[derive(Clone, Debug)]
pub struct Url(pub ServerAddr);

impl Url {
    /// Parses the value of `--nats`.
    pub fn parse(text: &str) -> Result<Self, Failure> {
        let address =
            text.parse::<ServerAddr>().ok().filter(|address| !address.is_websocket() && !address.host().is_empty());
        address.map(Self).ok_or_else(|| Failure::input("--nats: expected nats://HOST:PORT or tls://HOST:PORT"))
    }

    /// The address without its credentials.
    pub fn redacted(&self) -> String {
        let host = self.0.host();
        let host = if host.contains(':') { format!("[{host}]") } else { host.into() };
        format!("{}://{host}:{}", self.0.scheme(), self.0.port())
    }

    /// Returns connect options with the URL's credentials, which the client does not extract by itself.
    pub fn connect_options(&self) -> ConnectOptions {
        let decoded = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
        match (self.0.username().map(decoded), self.0.password().map(decoded)) {
            (Some(user), Some(password)) => ConnectOptions::with_user_and_password(user, password),
            (Some(token), None) => ConnectOptions::with_token(token),
            (None, _) => ConnectOptions::new(),
        }
    }

    /// Converts a connection error into a `Failure` with a suggested fix.
    pub fn connect_failure(&self, error: &ConnectError) -> Failure {
        let advice = match error.kind() {
            ConnectErrorKind::Authentication | ConnectErrorKind::AuthorizationViolation => {
                "use nats://USER:PASSWORD@HOST:PORT or nats://TOKEN@HOST:PORT"
            }
            _ => "check the address, or start a server with `nats-server -js`",
        };
        Failure::environment(format!("cannot connect to {} ({error}); {advice}", self.redacted()))
    }
}
