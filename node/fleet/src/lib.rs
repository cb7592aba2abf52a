//! The pool of rented machines.
