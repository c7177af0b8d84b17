//! Tests of the simulator and the history checker: one executable, with a module for each file.

mod controls;
mod histories;
mod simulator;
mod simulator_sql;
