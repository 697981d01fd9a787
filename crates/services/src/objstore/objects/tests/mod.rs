mod directory;
mod transactions;
