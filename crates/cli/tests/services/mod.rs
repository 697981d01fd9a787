//! Tests the commands of the services.

mod etcd;
mod nbd;
mod objstore;
mod signals;
mod traffic;
