//! Generates a service's OpenAPI 3.1 document with utoipa.
//!
//! Paths and methods come from the route table, and body schemas from the types that the handlers use. Each service
//! supplies a [`Spec`] for every route in its `spec` module. The specs use utoipa's builders, because `#[utoipa::path]`
//! cannot annotate a method, and one key handler serves several paths.

use std::ops::RangeInclusive;

use serde_json::Value;
use utoipa::ToSchema;
use utoipa::openapi::path::{HttpMethod, OperationBuilder, ParameterBuilder, ParameterIn, PathItem, PathsBuilder};
use utoipa::openapi::request_body::RequestBodyBuilder;
use utoipa::openapi::schema::{AdditionalProperties, ComponentsBuilder, KnownFormat, SchemaFormat, Type};
use utoipa::openapi::security::{ApiKey, ApiKeyValue, HttpAuthScheme, HttpBuilder, SecurityScheme};
use utoipa::openapi::{
    Content, Header, HeaderBuilder, InfoBuilder, LicenseBuilder, ObjectBuilder, OpenApi, OpenApiBuilder, Ref, RefOr,
    Required, ResponseBuilder, Schema, SecurityRequirement,
};

use super::body::{BYTES, JSON};
use super::problem::{PROBLEM_JSON, ProblemDetails};
use super::service::{Service, all_endpoints};

/// The description of one operation, and the components that it refers to.
pub struct Spec {
    operation: OperationBuilder,
    components: ComponentsBuilder,
    is_public: bool,
}

impl Spec {
    /// Starts the description of an operation that requires a token. Any request can be rejected with 400.
    pub fn new(id: &str, summary: &str) -> Self {
        let operation = OperationBuilder::new().operation_id(Some(id)).summary(Some(summary));
        Self { operation, components: ComponentsBuilder::new(), is_public: false }.errors(&[400])
    }

    pub fn id(self, id: &str) -> Self {
        Self { operation: self.operation.operation_id(Some(id)), ..self }
    }

    pub fn description(self, text: &str) -> Self {
        Self { operation: self.operation.description(Some(text)), ..self }
    }

    /// Marks an operation that requires no token.
    pub fn public(self) -> Self {
        Self { operation: self.operation.securities(Some([])), is_public: true, ..self }
    }

    /// Marks an operation that accepts a signature instead of a token.
    pub fn signable(self) -> Self {
        let description = "The signer's subject, a colon, and its Ed25519 signature in base64. docs/reference/rest.md defines the \
            signed bytes.";
        let scheme = SecurityScheme::ApiKey(ApiKey::Header(ApiKeyValue::with_description("Signed-By", description)));
        let operation =
            self.operation.security(security_requirement("token")).security(security_requirement("signature"));
        Self { operation, components: self.components.security_scheme("signature", scheme), ..self }
    }

    pub fn parameters(self, parameters: impl IntoIterator<Item = ParameterBuilder>) -> Self {
        Self { operation: parameters.into_iter().fold(self.operation, OperationBuilder::parameter), ..self }
    }

    /// Declares a required JSON request body.
    pub fn request<T: ToSchema>(self) -> Self {
        let body = RequestBodyBuilder::new().required(Some(Required::True)).content(JSON, content(reference::<T>()));
        let mut schema = T::schema();
        deny_unknown_fields(&mut schema);
        let spec = self.with_component::<T>().raw_request(body);
        Self { components: spec.components.schema(T::name(), schema), ..spec }
    }

    /// Declares a request body. Any body can be too slow or too large.
    pub fn raw_request(self, body: RequestBodyBuilder) -> Self {
        Self { operation: self.operation.request_body(Some(body.build())), ..self }.errors(&[408, 413])
    }

    /// Declares the JSON body of the 200 response.
    pub fn returns<T: ToSchema>(self, description: &str) -> Self {
        self.with_component::<T>().response(200, response(description, JSON, reference::<T>()))
    }

    /// Declares a 200 response that consists of raw bytes.
    pub fn returns_file(self, description: &str) -> Self {
        self.response(200, ResponseBuilder::new().description(description).content(BYTES, Content::default()))
    }

    pub fn response(self, status: u16, response: ResponseBuilder) -> Self {
        Self { operation: self.operation.response(status.to_string(), response), ..self }
    }

    /// Declares error responses by status.
    pub fn errors(self, statuses: &[u16]) -> Self {
        let mut spec = self;
        for status in statuses {
            let (name, response) = error_response(*status);
            spec = spec.shared_error(&status.to_string(), name, response);
        }
        spec
    }

    /// Declares a problem response for every status that the operation does not list.
    pub fn default_error(self, description: &str) -> Self {
        self.shared_error("default", "Problem", problem_response(description))
    }

    fn shared_error(self, status: &str, name: &str, response: ResponseBuilder) -> Self {
        let operation = self.operation.response(status, Ref::from_response_name(name));
        Self { operation, components: self.components.response(name, response), ..self }
            .with_component::<ProblemDetails>()
    }

    /// Registers the schema of `T` and the schemas that it refers to. Type names must be unique within a service.
    fn with_component<T: ToSchema>(self) -> Self {
        let mut schemas = vec![(T::name().into_owned(), T::schema())];
        T::schemas(&mut schemas);
        Self { components: self.components.schemas_from_iter(schemas), ..self }
    }

    /// Returns a document that contains only this operation.
    fn into_document(self, method: &str, path: &str) -> OpenApi {
        let spec = if self.is_public { self } else { self.errors(&[401]) };
        let method = match method {
            "GET" => HttpMethod::Get,
            "PUT" => HttpMethod::Put,
            "POST" => HttpMethod::Post,
            "PATCH" => HttpMethod::Patch,
            "DELETE" => HttpMethod::Delete,
            unknown => unreachable!("no route table uses the method {unknown}"),
        };
        let paths = PathsBuilder::new().path(path, PathItem::new(method, spec.operation));
        OpenApiBuilder::new().paths(paths).components(Some(spec.components.build())).build()
    }
}

/// Returns the document of service `S` as JSON. `adjust` may change the description of each operation,
/// given its path.
pub fn document<S: Service>(title: &str, description: &str, adjust: fn(&str, Spec) -> Spec) -> String {
    let licence = env!("CARGO_PKG_LICENSE");
    let licence = LicenseBuilder::new().name(licence).identifier(Some(licence)).build();
    let info = InfoBuilder::new().title(title).version("1").description(Some(description)).license(Some(licence));

    let token = HttpBuilder::new().scheme(HttpAuthScheme::Bearer).bearer_format("JWT");
    let token = token.description(Some("A token from `quorumscope config token`.")).build();
    let components = ComponentsBuilder::new().security_scheme("token", SecurityScheme::Http(token)).build();

    let mut document = OpenApiBuilder::new()
        .info(info)
        .components(Some(components))
        .security(Some([security_requirement("token")]))
        .build();
    for endpoint in all_endpoints::<S>() {
        let spec = adjust(endpoint.path, (endpoint.spec)());
        document.merge(spec.into_document(endpoint.method.as_str(), endpoint.path));
    }
    document.to_json().expect("all map keys are strings")
}

fn security_requirement(scheme: &str) -> SecurityRequirement {
    SecurityRequirement::new(scheme, Vec::<String>::new())
}

/// Returns the component name and the response for an error status.
fn error_response(status: u16) -> (&'static str, ResponseBuilder) {
    let (name, description) = match status {
        307 => ("NotLeader", "This node is not the leader. Repeat the request at `Location`."),
        400 => ("Malformed", "The request is malformed."),
        401 => ("Unauthorized", "The token or signature is missing, expired or invalid."),
        403 => ("Forbidden", "The client lacks the required permission."),
        404 => ("NotFound", "The key does not exist, or the protocol does not support this path."),
        408 => ("SlowBody", "The request body did not arrive in time."),
        409 => ("Conflict", "The session is not open, the change is invalid, or the cluster lacks the feature."),
        410 => ("Compacted", "The requested history has been compacted."),
        412 => ("ConditionFailed", "The precondition failed. `ETag` is sent if the client may read the key."),
        413 => ("TooLarge", "The key, the value or the body is too large."),
        429 => ("Overloaded", "The node is overloaded. The request had no effect."),
        503 => ("Unavailable", "The node cannot serve the request now. The request had no effect."),
        504 => ("UnknownOutcome", "The outcome is unknown: the request may have taken effect, or may do so later."),
        unknown => unreachable!("no operation declares the status {unknown}"),
    };
    let response = problem_response(description);
    let response = match status {
        307 => response.header("Location", required_header()),
        401 => response.header("WWW-Authenticate", required_header()),
        412 => response.header("ETag", etag()),
        429 | 503 => response.header("Retry-After", required_header()),
        _ => response,
    };
    (name, response)
}

fn problem_response(description: &str) -> ResponseBuilder {
    response(description, PROBLEM_JSON, reference::<ProblemDetails>())
}

/// utoipa's `Header` has no `required` field, but its extensions are serialized as sibling fields.
fn required_header() -> Header {
    let mut header = Header::new(string());
    header.extensions.get_or_insert_default().insert("required".into(), true.into());
    header
}

/// Forbids additional properties at every level. utoipa ignores `deny_unknown_fields` on enums.
fn deny_unknown_fields(schema: &mut RefOr<Schema>) {
    match schema {
        RefOr::T(Schema::OneOf(variants)) => {
            for variant in &mut variants.items {
                deny_unknown_fields(variant);
            }
        }
        RefOr::T(Schema::Object(object)) if !object.properties.is_empty() => {
            object.additional_properties = Some(Box::new(AdditionalProperties::FreeForm(false)));
            for property in object.properties.values_mut() {
                deny_unknown_fields(property);
            }
        }
        _ => {}
    }
}

pub fn etag() -> Header {
    let description = "The key's revision in quotes. Absent after a delete.";
    HeaderBuilder::new().schema(Some(pattern(r#"^"[1-9][0-9]*"$"#))).description(Some(description)).build()
}

pub fn response(description: &str, media_type: &str, schema: impl Into<RefOr<Schema>>) -> ResponseBuilder {
    ResponseBuilder::new().description(description).content(media_type, content(schema))
}

pub fn content(schema: impl Into<RefOr<Schema>>) -> Content {
    Content::new(Some(schema))
}

pub fn reference<T: ToSchema>() -> Ref {
    Ref::from_schema_name(T::name())
}

pub fn path(name: &str, description: &str, schema: ObjectBuilder) -> ParameterBuilder {
    query(name, description, schema).parameter_in(ParameterIn::Path).required(Required::True)
}

pub fn header(name: &str, description: &str, schema: ObjectBuilder) -> ParameterBuilder {
    query(name, description, schema).parameter_in(ParameterIn::Header)
}

pub fn query(name: &str, description: &str, schema: ObjectBuilder) -> ParameterBuilder {
    let parameter = ParameterBuilder::new().name(name).description(Some(description)).schema(Some(schema));
    parameter.parameter_in(ParameterIn::Query).required(Required::False)
}

pub fn string() -> ObjectBuilder {
    ObjectBuilder::new().schema_type(Type::String)
}

pub fn binary() -> ObjectBuilder {
    string().format(Some(SchemaFormat::KnownFormat(KnownFormat::Binary)))
}

pub fn pattern(regex: &str) -> ObjectBuilder {
    string().pattern(Some(regex))
}

pub fn one_of(names: &[&str]) -> ObjectBuilder {
    string().enum_values(Some(names.iter().map(|name| Value::from(*name))))
}

pub fn unsigned() -> ObjectBuilder {
    ObjectBuilder::new().schema_type(Type::Integer).minimum(Some(0))
}

pub fn integer(range: RangeInclusive<u64>) -> ObjectBuilder {
    unsigned().minimum(Some(*range.start())).maximum(Some(*range.end()))
}

/// Returns the schema of an object whose properties are all required and share one schema.
pub fn uniform_object<'a>(names: impl IntoIterator<Item = &'a str>, schema: impl Into<RefOr<Schema>>) -> ObjectBuilder {
    let schema = schema.into();
    names.into_iter().fold(ObjectBuilder::new(), |object, name| object.property(name, schema.clone()).required(name))
}
