//! Which plan a statement runs with, and the values that go into it.
//!
//! ```text
//!   auto_parameterize  one plan for texts that differ only in literals
//!   generic_plan       whether that plan serves all of them
//!   custom_plan        plans for particular values
//!   plan_snapshot      a plan and its snapshot belong together (PS1)
//!   named_statements   the memory of prepared statements
//!   prepared_literals  literals keep the values that they had when they were prepared
//!   execute_arguments  the arguments of EXECUTE
//!   filled_in          values in queries that are stored as text
//! ```

pub(super) mod auto_parameterize;
pub(super) mod custom_plan;
pub(super) mod execute_arguments;
pub(super) mod filled_in;
pub(super) mod generic_plan;
pub(super) mod named_statements;
pub(super) mod plan_snapshot;
pub(super) mod prepared_literals;
