//! The option `--nats` of `explore` and `relay`.

use async_nats::{ConnectError, ConnectErrorKind, ConnectOptions, ServerAddr};
use percent_encoding::percent_decode_str;

use crate::failure::Failure;

/// A NATS server.
#[derive(Clone, Debug)]
pub struct Url(pub ServerAddr);

impl Url {
    /// Reads the option's value.
    pub fn parse(text: &str) -> Result<Self, Failure> {
        let address = text.parse::<ServerAddr>().ok().filter(|it| !it.is_websocket() && !it.host().is_empty());
        address.map(Self).ok_or_else(|| Failure::input("--nats: write nats://HOST:PORT or tls://HOST:PORT"))
    }

    /// The address without its credentials.
    pub fn name(&self) -> String {
        let host = self.0.host();
        let host = if host.contains(':') { format!("[{host}]") } else { host.into() };
        format!("{}://{host}:{}", self.0.scheme(), self.0.port())
    }

    /// Options with the URL's credentials. The client does not read them from the URL.
    pub fn options(&self) -> ConnectOptions {
        let decoded = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
        match (self.0.username().map(decoded), self.0.password().map(decoded)) {
            (Some(user), Some(password)) => ConnectOptions::with_user_and_password(user, password),
            (Some(token), None) => ConnectOptions::with_token(token),
            (None, _) => ConnectOptions::new(),
        }
    }

    /// Says why a connection failed, and what helps.
    pub fn failure(&self, error: &ConnectError) -> Failure {
        let advice = match error.kind() {
            ConnectErrorKind::Authentication | ConnectErrorKind::AuthorizationViolation => {
                "write nats://USER:PASSWORD@HOST:PORT or nats://TOKEN@HOST:PORT"
            }
            _ => "check the address, or start a server with `nats-server -js`",
        };
        Failure::environment(format!("cannot connect to {} ({error}); {advice}", self.name()))
    }
}
