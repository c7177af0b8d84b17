"""Django's own tests on its PostgreSQL backend: those that use a database. SUITE names others (`SUITE="queries aggregation.tests"`)."""

import os
import pathlib
import re
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))

import django

from suites import report, source

LABELS = """
admin_changelist admin_custom_urls admin_filters admin_inlines admin_ordering admin_utils admin_views admin_widgets aggregation aggregation_regress
annotations async auth_tests backends basic bulk_create cache composite_pk constraints contenttypes_tests custom_columns custom_lookups
custom_managers custom_methods custom_pk datatypes dates datetimes db_functions db_utils defer defer_regress delete delete_regress distinct_on_fields
empty expressions expressions_case expressions_window extra_regress field_defaults filtered_relation fixtures fixtures_model_package fixtures_regress
force_insert_update foreign_object from_db_value generic_inline_admin generic_relations generic_relations_regress generic_views get_earliest_or_latest
get_object_or_404 get_or_create indexes inline_formsets inspectdb introspection known_related_objects lookup m2m_and_m2o m2m_intermediary m2m_multiple
m2m_recursive m2m_regress m2m_signals m2m_through m2m_through_regress m2o_recursive managers_regress many_to_many many_to_one many_to_one_null
max_lengths migrate_signals migration_test_data_persistence migrations model_enums model_fields model_forms model_formsets model_formsets_regress
model_indexes model_inheritance model_inheritance_regress model_options model_package model_regress model_utils modeladmin multiple_database
mutually_referential nested_foreign_keys null_fk null_fk_ordering null_queries one_to_one or_lookups order_with_respect_to ordering pagination
postgres_tests prefetch_related properties proxy_model_inheritance proxy_models queries queryset_pickle raw_query reserved_names reverse_lookup
save_delete_hooks schema select_for_update select_related select_related_onetoone select_related_regress serializers sessions_tests signals
sitemaps_tests sites_framework sites_tests str string_lookup swappable_models syndication_tests test_utils timezones transaction_hooks transactions
unmanaged_models update update_only_fields validation xor_lookups
""".split()

SETTINGS = """
def database(name):
    from urllib.parse import urlsplit
    url = urlsplit({url!r})
    return {{"ENGINE": "django.db.backends.postgresql", "NAME": name, "USER": url.username, "PASSWORD": url.password or "", "HOST": url.hostname, "PORT": url.port}}

DATABASES = {{"default": database("clients_django_suite"), "other": database("clients_django_other")}}
SECRET_KEY = "a test has no secrets"
PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]
DEFAULT_AUTO_FIELD = "django.db.models.AutoField"
USE_TZ = False
"""

# Labels that run at once: one whose tables cannot be made takes only these with it.
GROUP = 12


def results(text):
    """Name, outcome and reason of each test in the words of unittest's verbose runner."""
    reasons = {}
    for name, body in re.findall(r"^(?:ERROR|FAIL): .*?\(([\w.]+)\).*?\n-{70}\n(.*?)(?=\n={70}\n|\n-{70}\nRan )", text, re.S | re.M):
        said = [line for line in body.splitlines() if line and not line.startswith(" ")]
        reasons[name] = " ".join(said[-1:])[:300]
    seen = set()
    for name, outcome in re.findall(r"^\w+ \(([\w.]+)\)(?:\n.*?)?(?: \[.*?\])? \.\.\. (ok|skipped|expected failure|FAIL|ERROR)", text, re.M):
        if name not in reasons and name not in seen:
            seen.add(name)
            yield name, "pass" if outcome in ("ok", "expected failure") else "skip", ""
    for name, reason in reasons.items():
        yield name, "fail", reason


tests = source("Django", django.get_version()) / "tests"
settings = pathlib.Path(os.environ["CLIENT_MODULES"]) / "suite_settings.py"
settings.write_text(SETTINGS.format(url=os.environ["DATABASE_URL"]))
path = os.pathsep.join([str(settings.parent), str(tests.parent)])


def run(labels):
    """The results of some labels. If they cannot begin together, half of them are tried at a time."""
    words = [sys.executable, "runtests.py", "--settings=suite_settings", "--noinput", "--parallel=1", "-v2", *labels]
    told = subprocess.run(words, cwd=tests, env={**os.environ, "PYTHONPATH": path}, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)
    if "\nRan " in told.stderr:
        yield from results(told.stderr)
    elif len(labels) > 1:
        yield from run(labels[: len(labels) // 2])
        yield from run(labels[len(labels) // 2 :])
    else:
        said = [line for line in told.stderr.splitlines() if line.strip()]
        yield labels[0], "fail", " ".join(said[-3:])[:300]


chosen = os.environ.get("SUITE", "").split() or LABELS
report(result for first in range(0, len(chosen), GROUP) for result in run(chosen[first : first + GROUP]))
