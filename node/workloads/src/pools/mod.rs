//! What functions and sandboxes share: each runs on a deployment of equal machines, which it resizes.

pub(crate) mod document;
pub(crate) mod scaler;
