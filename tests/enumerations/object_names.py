"""Replaces OIDs, which each server assigns in its own way, with the names of their objects."""

import re

from .server import Session

# PostgreSQL's build fixes the OIDs below this one. `initdb` assigns those up to `FIRST_USER_OID`.
FIRST_ASSIGNED_OID = 12000
FIRST_USER_OID = 16384

# For each catalog, a text that identifies a row.
NAMES = {
    "pg_namespace": "nspname",
    "pg_class": "oid::regclass",
    "pg_type": "oid::regtype",
    "pg_proc": "oid::regprocedure",
    "pg_operator": "oid::regoperator",
    "pg_authid": "rolname",
    "pg_database": "datname",
    "pg_language": "lanname",
    "pg_am": "amname",
    "pg_collation": "collname",
    "pg_constraint": "concat(conname, ' ', conrelid::regclass, ' ', contypid::regtype)",
    "pg_attrdef": "concat(adrelid::regclass, ' ', (SELECT attname FROM pg_attribute WHERE attrelid = adrelid AND attnum = adnum))",
    "pg_trigger": "concat(tgname, ' ', tgrelid::regclass)",
    "pg_rewrite": "concat(rulename, ' ', ev_class::regclass)",
    "pg_policy": "concat(polname, ' ', polrelid::regclass)",
    "pg_enum": "concat(enumtypid::regtype, ' ', enumlabel)",
    "pg_cast": "concat(castsource::regtype, ' ', casttarget::regtype)",
    "pg_extension": "extname",
    "pg_statistic_ext": "stxname",
    "pg_default_acl": "concat(defaclrole::regrole, ' ', defaclnamespace::regnamespace, ' ', defaclobjtype)",
    "pg_event_trigger": "evtname",
    "pg_publication": "pubname",
    "pg_publication_rel": "prrelid::regclass",
    "pg_publication_namespace": "pnnspid::regnamespace",
    "pg_subscription": "subname",
    "pg_conversion": "conname",
    "pg_ts_config": "cfgname",
    "pg_ts_dict": "dictname",
    "pg_ts_template": "tmplname",
    "pg_opclass": "concat(opcname, ' ', (SELECT amname FROM pg_am WHERE pg_am.oid = opcmethod))",
    "pg_opfamily": "concat(opfname, ' ', (SELECT amname FROM pg_am WHERE pg_am.oid = opfmethod))",
    "pg_amop": "concat((SELECT concat(opfname, ' ', opfmethod) FROM pg_opfamily f WHERE f.oid = amopfamily), ' ', amopopr::regoperator)",
    "pg_amproc": """concat((SELECT concat(opfname, ' ', opfmethod) FROM pg_opfamily f WHERE f.oid = amprocfamily),
                           ' ', amproclefttype::regtype, ' ', amprocrighttype::regtype, ' ', amprocnum)""",
}
# In Meridian the row type and the rule of a relation have its OID, so they get its name.
OF_RELATIONS = "SELECT reltype, oid FROM pg_class WHERE relkind <> 'c' AND reltype <> 0 UNION ALL SELECT oid, ev_class FROM pg_rewrite"
# The types `oid`, `oidvector` and `oid[]`.
OID_TYPES = {26, 30, 1028}
NUMBER = re.compile(r"\d+")
# Some names contain OIDs, such as those of TOAST tables and the specific names of routines.
NUMBER_IN_NAME = re.compile(r"(?<=_)\d{4,}\b|(?<![\d.])\d{4,}(?=_|'::oid)")


class ObjectNames:
    def __init__(self, session: Session) -> None:
        self.names: dict[str, str] = {}
        for catalog, name in NAMES.items():
            for oid, text in session.texts(f"SELECT oid, {name} FROM {catalog} WHERE oid >= {FIRST_ASSIGNED_OID}"):
                self.names.setdefault(oid, f"<{catalog} {text}>")
        self.names[session.texts("SELECT 'public'::regnamespace::oid")[0][0]] = "<pg_namespace public>"
        self.names.update({part: self.names[whole] for part, whole in session.texts(OF_RELATIONS) if whole in self.names})
        self.names = {oid: NUMBER_IN_NAME.sub(self.name, name) for oid, name in self.names.items()}

    def replace(self, text: str, type_oid: int) -> str:
        if type_oid in OID_TYPES:
            return NUMBER.sub(self.name, text)
        return NUMBER_IN_NAME.sub(self.name, text) if "_" in text else text

    def name(self, number: re.Match[str]) -> str:
        return self.names.get(number[0], number[0])
