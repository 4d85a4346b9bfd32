//! Limits the WebSockets of an endpoint, so that connections without a token cannot lock out those with one.
//!
//! If the endpoint is full, a new connection evicts the oldest one that has not authenticated yet.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::oneshot;

#[derive(Clone, Debug)]
pub(crate) struct Admission {
    capacity: usize,
    occupancy: Arc<Mutex<Occupancy>>,
}

#[derive(Debug, Default)]
struct Occupancy {
    next_number: u64,
    authenticated_count: usize,
    /// Dropping a sender evicts its connection.
    unauthenticated: BTreeMap<u64, oneshot::Sender<()>>,
}

/// One connection's share of the capacity. It is released on drop.
#[derive(Debug)]
pub(crate) struct Permit {
    admission: Admission,
    number: u64,
    evicted: oneshot::Receiver<()>,
    is_authenticated: bool,
}

impl Admission {
    pub(crate) fn new(capacity: usize) -> Self {
        Self { capacity, occupancy: Arc::default() }
    }

    /// Returns `None` if the endpoint is full of authenticated connections.
    pub(crate) fn admit(&self) -> Option<Permit> {
        let mut occupancy = self.lock();
        if occupancy.authenticated_count + occupancy.unauthenticated.len() >= self.capacity {
            occupancy.unauthenticated.pop_first()?;
        }
        let (sender, evicted) = oneshot::channel();
        occupancy.next_number += 1;
        let number = occupancy.next_number;
        occupancy.unauthenticated.insert(number, sender);
        Some(Permit { admission: self.clone(), number, evicted, is_authenticated: false })
    }

    pub(crate) fn connection_count(&self) -> usize {
        let occupancy = self.lock();
        occupancy.authenticated_count + occupancy.unauthenticated.len()
    }

    /// Ignores lock poisoning: no update panics midway, so the state is always consistent.
    fn lock(&self) -> MutexGuard<'_, Occupancy> {
        self.occupancy.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Permit {
    /// Runs `handshake`, and protects the connection from eviction if it succeeds. Returns `None` if the connection is
    /// evicted first.
    pub(crate) async fn authenticate<T, E>(
        &mut self,
        handshake: impl Future<Output = Result<T, E>>,
    ) -> Option<Result<T, E>> {
        let result = tokio::select! {
            result = handshake => result,
            _ = &mut self.evicted => return None,
        };
        if result.is_ok() {
            let mut occupancy = self.admission.lock();
            occupancy.unauthenticated.remove(&self.number)?;
            occupancy.authenticated_count += 1;
            self.is_authenticated = true;
        }
        Some(result)
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let mut occupancy = self.admission.lock();
        occupancy.unauthenticated.remove(&self.number);
        occupancy.authenticated_count -= usize::from(self.is_authenticated);
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use super::*;

    #[tokio::test]
    async fn only_connections_without_a_token_are_evicted() {
        let admission = Admission::new(2);
        let mut owner = admission.admit().unwrap();
        assert_eq!(owner.authenticate(ready(Ok::<_, ()>(1))).await, Some(Ok(1)));
        let mut idle = admission.admit().unwrap();
        let mut second_owner = admission.admit().unwrap();
        assert_eq!(idle.authenticate(pending::<Result<(), ()>>()).await, None);
        assert_eq!(second_owner.authenticate(ready(Ok::<_, ()>(2))).await, Some(Ok(2)));

        drop(idle);
        assert!(admission.admit().is_none());
        drop(owner);
        assert_eq!(admission.connection_count(), 1);
    }
}
