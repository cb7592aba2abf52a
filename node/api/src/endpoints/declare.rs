//! The macro that declares endpoints.

/// Declares endpoints, each as `name(path parameters): METHOD "path", needs WHAT[, query TYPE][, body TYPE] => FORMAT TYPE;`.
///
/// `TYPE as OTHER` describes a body by the JSON schema of another type.
macro_rules! endpoints {
    ($(
        $(#[doc = $doc:literal])+
        $name:ident($($parameter:ident: $kind:ty),*): $method:ident $path:literal, needs $needs:ident
        $(, query $query:ty)? $(, body $body:ty $(as $body_schema:ty)?)? => $format:ident $response:ty $(as $schema:ty)?;
    )+) => {
        $(
            $(#[doc = $doc])+
            #[must_use]
            pub fn $name() -> super::Endpoint<$response> {
                let description = super::Description {
                    method: reqwest::Method::$method,
                    path: $path,
                    needs: super::Needs::$needs,
                    parameters: vec![$((stringify!($parameter), <$kind as super::parameter::Parameter>::SHAPE)),*],
                    query: endpoints!(@query $($query)?),
                    body: endpoints!(@shape $($($body_schema,)? $body)?),
                    format: super::Format::$format,
                    response: endpoints!(@shape $($schema,)? $response),
                    doc: concat!($($doc, "\n"),+),
                };
                super::Endpoint { description, response: std::marker::PhantomData }
            }
        )+

        impl $crate::client::ApiClient {
            $(endpoints! { @if_json $format
                #[doc = concat!("Calls [`", stringify!($method), " ", $path, "`](", stringify!($name), "()).")]
                pub async fn $name(
                    &self $(, $parameter: $kind)* $(, query: &$query)? $(, body: &$body)?
                ) -> Result<$response, $crate::client::ClientError> {
                    let path = format!($path $(, $parameter = super::parameter::Parameter::segment(&$parameter))*);
                    $(let path = self.with_query::<$query>(&path, query)?;)?
                    self.call(reqwest::Method::$method, &path, |request| request $(.json::<$body>(body))?).await
                }
            })+
        }

        pub(super) fn all() -> Vec<super::Description> {
            vec![$($name().into()),+]
        }
    };
    (@query) => { None };
    (@query $query:ty) => { Some(<$query as schemars::JsonSchema>::json_schema) };
    (@shape) => { None };
    (@shape $first:ty $(, $other:ty)?) => { super::description::shape::<$first>() };
    (@if_json Json $($method:tt)+) => { $($method)+ };
    (@if_json $($other:tt)+) => {};
}

pub(super) use endpoints;
