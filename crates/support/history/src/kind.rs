//! The kinds of operations that the models have.

/// The kind of an operation. [`crate::Model`] describes the arguments and results of each.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OperationKind {
    Read,
    Write,
    Cas,
    Get,
    Put,
    Delete,
    Add,
    Remove,
    Contains,
    Enqueue,
    Dequeue,
    Txn,
}

impl OperationKind {
    /// The name by which programs call it.
    pub fn name(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Write => "write",
            Self::Cas => "cas",
            Self::Get => "get",
            Self::Put => "put",
            Self::Delete => "delete",
            Self::Add => "add",
            Self::Remove => "remove",
            Self::Contains => "contains",
            Self::Enqueue => "enqueue",
            Self::Dequeue => "dequeue",
            Self::Txn => "txn",
        }
    }

    /// Whether it never changes the object.
    pub(crate) fn is_read(self) -> bool {
        match self {
            Self::Read | Self::Get | Self::Contains => true,
            Self::Write | Self::Cas | Self::Put | Self::Delete => false,
            Self::Add | Self::Remove | Self::Enqueue | Self::Dequeue | Self::Txn => false,
        }
    }

    /// Whether its last argument is a value that it stores.
    pub(crate) fn stores_value(self) -> bool {
        match self {
            Self::Write | Self::Cas | Self::Put | Self::Add | Self::Enqueue => true,
            Self::Read | Self::Get | Self::Contains => false,
            Self::Delete | Self::Remove | Self::Dequeue | Self::Txn => false,
        }
    }
}
