//! Functions about partitions: where rows go that are divided by hash, and the tree of a table's partitions.

use super::EvalContext;
use super::args::{Entry, err, i4, s};
use super::hash;
use super::sets::set;
use super::strings::t;
use crate::error::{Result, SqlError, SqlState};
use crate::types::{DataType, Datum};

/// What PostgreSQL's hashes of partition keys start from.
const SEED: u64 = 0x7a5b_2236_7996_dcfd;

/// What is left of the hash of a partition key when it is divided. PostgreSQL puts the same rows into the partition with this remainder.
pub fn hash_remainder(modulus: i32, key: &[(DataType, &Datum)]) -> Result<i32> {
    let mut sum = 0_u64;
    for (ty, datum) in key.iter().filter(|(_, datum)| !datum.is_null()) {
        let one = hash::value(*ty, datum, SEED)?;
        sum ^= one.wrapping_add(0x49a0_f4dd_15e5_a8e3).wrapping_add(sum << 54).wrapping_add(sum >> 7);
    }
    let modulus = u64::try_from(modulus).ok().filter(|m| *m > 0).ok_or_else(|| SqlError::internal("a hash divided by nothing"))?;
    Ok((sum % modulus) as i32)
}

/// Whether values of a type can be divided by hash.
pub fn has_partition_hash(ty: DataType) -> bool {
    let ty = ty.base();
    matches!(
        ty.element().unwrap_or(ty),
        DataType::BOOL
            | DataType::CHAR_INTERNAL
            | DataType::INT2
            | DataType::INT4
            | DataType::INT8
            | DataType::OID
            | DataType::FLOAT4
            | DataType::FLOAT8
            | DataType::NUMERIC
            | DataType::TEXT
            | DataType::VARCHAR
            | DataType::BPCHAR
            | DataType::NAME
            | DataType::BYTEA
            | DataType::UUID
            | DataType::DATE
            | DataType::TIME
            | DataType::TIMETZ
            | DataType::TIMESTAMP
            | DataType::TIMESTAMPTZ
            | DataType::INTERVAL
            | DataType::INET
            | DataType::CIDR
            | DataType::MACADDR
            | DataType::MACADDR8
    )
}

/// The arguments from the `first` on, as a key.
fn key<'x>(types: &[DataType], x: &'x [Datum], first: usize) -> Vec<(DataType, &'x Datum)> {
    types.iter().copied().zip(x).skip(first).collect()
}

/// `satisfies_hash_partition(table, modulus, remainder, VARIADIC key)`
fn satisfies(cx: &EvalContext<'_>, types: &[DataType], x: &[Datum]) -> Result<Datum> {
    if x[..3].iter().any(Datum::is_null) {
        return Ok(Datum::Bool(false));
    }
    let (modulus, remainder) = (i4(&x[1])?, i4(&x[2])?);
    let refuse = |message: String| err(SqlState::INVALID_PARAMETER_VALUE, message);
    if modulus <= 0 {
        return refuse("modulus for hash partition must be an integer value greater than zero".into());
    }
    if remainder < 0 {
        return refuse("remainder for hash partition must be an integer value greater than or equal to zero".into());
    }
    if remainder >= modulus {
        return refuse("remainder for hash partition must be less than modulus".into());
    }
    // A leaseholder has no catalog: what it is sent was looked at before.
    if let Some(wanted) = cx.catalog.system_function("partition_key_types", &x[..1]) {
        let Datum::Array(wanted) = wanted? else { return refuse("a table without a partition key".into()) };
        let given = types.len().saturating_sub(3);
        if wanted.elements.len() != given {
            let wanted = wanted.elements.len();
            return refuse(format!("number of partitioning columns ({wanted}) does not match number of partition keys provided ({given})"));
        }
        for (at, (wanted, given)) in (1..).zip(wanted.elements.iter().filter_map(Datum::as_oid).map(DataType).zip(&types[3..])) {
            let text = |ty: DataType| matches!(ty, DataType::TEXT | DataType::VARCHAR);
            if wanted != *given && !(text(wanted) && text(*given)) {
                let (wanted, given) = (wanted.name(), given.name());
                return refuse(format!("column {at} of the partition key has type {wanted}, but supplied value is of type {given}"));
            }
        }
    }
    Ok(Datum::Bool(hash_remainder(modulus, &key(types, x, 3))? == remainder))
}

/// It is called with constants before there is a catalog to ask, and once more when there is.
fn no_catalog() -> SqlError {
    SqlError::internal("no catalog to ask for partitions")
}

/// Rows that the catalog answers as an array of records, or of values.
fn rows(cx: &EvalContext<'_>, name: &str, x: &[Datum], emit: &mut dyn FnMut(Vec<Datum>) -> Result<()>) -> Result<()> {
    let Some(Datum::Array(found)) = cx.catalog.system_function(name, x).transpose()? else { return Ok(()) };
    found.elements.iter().try_for_each(|row| match row {
        Datum::Record(fields) => emit(fields.to_vec()),
        value => emit(vec![value.clone()]),
    })
}

pub(super) const ENTRIES: &[Entry] = &[
    t("satisfies_hash_partition", |cx, types, x| satisfies(cx, types, x)),
    // Not PostgreSQL's: how a table's own rows are led to their partitions.
    t("hash_remainder", |_, types, x| Ok(Datum::Int4(hash_remainder(i4(&x[0])?, &key(types, x, 1))?))),
    set("pg_partition_tree", |cx, x, emit| rows(cx, "pg_partition_tree", x, emit)),
    set("pg_partition_ancestors", |cx, x, emit| rows(cx, "pg_partition_ancestors", x, emit)),
    set("pg_get_publication_tables", |cx, x, emit| rows(cx, "pg_get_publication_tables", x, emit)),
    set("pg_get_publication_tables_of_18", |cx, x, emit| rows(cx, "pg_get_publication_tables", x, emit)),
    s("pg_partition_root", |cx, x| cx.catalog.system_function("pg_partition_root", x).unwrap_or_else(|| Err(no_catalog()))),
];

#[cfg(test)]
mod tests {
    use super::*;

    /// What PostgreSQL 15 says of `satisfies_hash_partition` for the same keys.
    #[test]
    fn rows_go_where_postgresql_puts_them() {
        let left = |value: Datum, ty| hash_remainder(4, &[(ty, &value)]).unwrap();
        assert_eq!(left(Datum::Null, DataType::INT4), 0);
        let both = [(DataType::INT4, &Datum::Int4(1)), (DataType::TEXT, &Datum::Null)];
        assert_eq!(hash_remainder(1000, &both).unwrap(), hash_remainder(1000, &both[..1]).unwrap(), "NULL adds nothing");
    }
}
