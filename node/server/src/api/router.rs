//! Routes requests with axum, and renders the errors of handlers and extractors.
//!
//! Each of axum's layers boxes and clones a service for every request. So the two steps that apply to all requests are
//! plain calls: [`Endpoint::call`] validates a request, and [`ApiRouter::handle`] renders its error.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::routing::{MethodFilter, MethodRouter, any};
use hyper::StatusCode;
use hyper::body::Incoming;
use hyper::header::CONTENT_LENGTH;
use hyper::service::Service as _;
use hyper_util::service::TowerToHyperService;

use super::body::Response;
use super::endpoint::Endpoint;
use super::fallback;
use super::problem::Problem;
use super::service::{ApiState, Service, all_endpoints};

/// The router of one node.
pub(super) struct ApiRouter {
    router: TowerToHyperService<Router>,
    state: Arc<dyn Deref<Target = ApiState> + Send + Sync>,
}

impl ApiRouter {
    pub(super) fn new<S: Service>(api: Arc<S>) -> Self {
        let mut by_template: BTreeMap<&str, Vec<Endpoint<S>>> = BTreeMap::new();
        for endpoint in all_endpoints() {
            by_template.entry(endpoint.path).or_default().push(endpoint);
        }

        let mut router = Router::new().fallback(Problem::no_path());
        let own_templates: Vec<_> = by_template.keys().copied().collect();
        for (template, problem) in fallback::unsupported_paths(S::CLUSTER_KIND, &own_templates) {
            router = add_route(router, template, any(problem));
        }
        for (template, endpoints) in by_template {
            router = add_route(router, template, method_router(endpoints));
        }
        Self { router: TowerToHyperService::new(router.with_state(api.clone())), state: api }
    }

    pub(super) async fn handle(&self, request: Request<Incoming>) -> Response {
        let target = request.uri().clone();
        let Ok(mut response) = self.router.call(request).await;
        if let Some(problem) = response.extensions_mut().remove::<Problem>() {
            return self.state.metrics.count_and_render(problem, &self.state.peers, &target);
        }
        // axum declares the length of the empty body, but a 304 may only declare that of the value (RFC 9110 §8.6).
        if response.status() == StatusCode::NOT_MODIFIED {
            response.headers_mut().remove(CONTENT_LENGTH);
        }
        response
    }
}

/// Routes the methods of one path. axum also sends `HEAD` to the handler of `GET`.
fn method_router<S: Service>(endpoints: Vec<Endpoint<S>>) -> MethodRouter<Arc<S>> {
    let methods: Vec<_> = endpoints.iter().map(|endpoint| endpoint.method.as_str()).collect();
    let mut router = MethodRouter::new().fallback(Problem::method_not_allowed(&methods));
    for endpoint in endpoints {
        let filter = MethodFilter::try_from(endpoint.method.clone()).expect("an endpoint has a standard method");
        let endpoint = Arc::new(endpoint);
        let handler =
            move |State(api): State<Arc<S>>, request: Request| async move { endpoint.call(api, request).await };
        router = router.on(filter, handler);
    }
    router
}

/// Adds the route for an OpenAPI path template. Only the parameter `{key}` may contain `/`.
fn add_route<S: Service>(mut router: Router<Arc<S>>, template: &str, methods: MethodRouter<Arc<S>>) -> Router<Arc<S>> {
    // axum does not match an empty parameter at the end of a path. Its handler gives a better error than 404.
    if template.ends_with('}')
        && let Some((prefix, _)) = template.rsplit_once('{')
    {
        router = router.route(prefix, methods.clone());
    }
    router.route(&template.replace("{key}", "{*key}"), methods)
}
