//! `USING` of CREATE INDEX: access methods other than `btree`.
//!
//! `hash` and `brin` serve purposes that an ordinary index serves as well, so they are ordinary indexes under their names. `gin`, `gist` and `spgist`
//! search within values. Where terms can answer ([`crate::functions::terms`]), such an index is inverted. For other classes (addresses, shapes) the
//! catalog only notes the index, so that schemas can be created and dropped whole, and a message at the level DEBUG says that queries read the table
//! instead ([`IndexDescriptor::is_noted`]). `bloom` finds equal values in any of its columns; terms do that, too.
//!
//! [`IndexDescriptor::is_noted`]: crate::catalog::descriptor::IndexDescriptor::is_noted

use super::DdlRun;
use crate::catalog::operator_class::{CLASSES, Class, created_classes, scalar_class};
use crate::catalog::vector_index;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::IndexElement;
use crate::types::{DataType, NO_TYPMOD, format_type};

impl DdlRun<'_> {
    /// The access method, if it is not `btree`, and whether the index may be as it is wanted.
    pub(super) fn index_method(
        &self,
        method: Option<&str>,
        unique: bool,
        include: &[String],
        keys: &[&IndexElement],
    ) -> Result<Option<String>> {
        let method = match method {
            None | Some("btree") => return Ok(None),
            Some(method @ ("hash" | "gist" | "gin" | "spgist" | "brin")) => method,
            // Its name in older dumps.
            Some("rtree") => "gist",
            Some("bloom") if self.has_extension("bloom") => "bloom",
            Some(method) if vector_index::is_method(method) && self.has_extension("vector") => method,
            Some(method) => return Err(SqlError::new(SqlState::UNDEFINED_OBJECT, format!("access method \"{method}\" does not exist"))),
        };
        let cannot =
            |what: &str| Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, format!("access method \"{method}\" does not support {what}")));
        if unique {
            return cannot("unique indexes");
        }
        if !include.is_empty() && matches!(method, "hash" | "gin" | "brin" | "bloom" | "hnsw" | "ivfflat") {
            return cannot("included columns");
        }
        if keys.len() > 1 && matches!(method, "hash" | "spgist" | "hnsw" | "ivfflat") {
            return cannot("multicolumn indexes");
        }
        if keys.iter().any(|key| key.descending) {
            return cannot("ASC/DESC options");
        }
        if keys.iter().any(|key| key.nulls_first.is_some()) {
            return cannot("NULLS FIRST/LAST options");
        }
        Ok(Some(method.to_owned()))
    }

    /// Says that an index is only noted.
    pub(super) fn only_noted(&mut self, method: &str) {
        let message = format!("an index of access method \"{method}\" has no effect here");
        self.notices.push(("DEBUG", SqlError::new(SqlState::SUCCESS, message)));
    }

    /// Whether the database has an extension.
    pub(super) fn has_extension(&self, extension: &str) -> bool {
        let database = self.catalog().databases.get(&self.database);
        database.is_some_and(|d| d.extensions.iter().any(|e| e.name == extension))
    }

    /// What an operator class says of an index with another access method; `None`: the type's own.
    pub(super) fn class_of_method(&self, method: &str, class: Option<&str>, ty: DataType) -> Result<Option<String>> {
        let class = class.map(|name| name.strip_prefix("pg_catalog.").unwrap_or(name));
        let shown = format_type(ty, NO_TYPMOD);
        if matches!(method, "hash" | "brin") {
            let is_default = |name: &&str| if method == "brin" { name.ends_with("_minmax_ops") } else { !name.ends_with("_pattern_ops") };
            return Ok(class.filter(|name| !is_default(name)).map(str::to_owned));
        }
        let scalar = scalar_class(method, ty).filter(|_| self.has_extension(&format!("btree_{method}")));
        let name = class.map(|name| name.rsplit('.').next().unwrap_or(name));
        if let Some(scalar) = scalar
            && name.is_none_or(|name| name == scalar)
        {
            return Ok(None);
        }
        let created = |class: &&Class| class.extension.is_none_or(|extension| self.has_extension(extension));
        let Some(name) = name else {
            if CLASSES.iter().chain(created_classes().filter(created)).any(|c| c.method == method && c.default && c.takes(ty)) {
                return Ok(None);
            }
            let message = format!("data type {shown} has no default operator class for access method \"{method}\"");
            return Err(SqlError::new(SqlState::UNDEFINED_OBJECT, message)
                .hint("You must specify an operator class for the index or define a default operator class for the data type."));
        };
        if method == "hnsw" && (name.starts_with("sparsevec_") || name == "bit_jaccard_ops") {
            return Err(SqlError::unsupported(format!("operator class \"{name}\"")).hint("Without an index, the search is exact."));
        }
        let known = CLASSES.iter().chain(created_classes()).find(|c| c.method == method && c.name == name).filter(created);
        let Some(known) = known else {
            let message = format!("operator class \"{name}\" does not exist for access method \"{method}\"");
            return Err(SqlError::new(SqlState::UNDEFINED_OBJECT, message));
        };
        if !known.takes(ty) {
            let message = format!("operator class \"{name}\" does not accept data type {shown}");
            return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message));
        }
        Ok((!known.default).then(|| name.to_owned()))
    }
}
