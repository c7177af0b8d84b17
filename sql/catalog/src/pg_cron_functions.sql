-- The functions run with their caller's rights. Row security and the trigger decide which jobs a role may change.
-- This script also updates the extension where an earlier release has installed it.
CREATE OR REPLACE FUNCTION cron.check_job() RETURNS trigger LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    -- Roles with BYPASSRLS pass the policy.
    IF (NEW.username <> current_user OR OLD.username <> current_user)
        AND NOT (SELECT rolsuper FROM pg_roles WHERE rolname = current_user) THEN
        RAISE insufficient_privilege USING MESSAGE = 'must be superuser to change the jobs of another role';
    END IF;
    -- What only the two restricted functions can do needs their privilege, also in a statement on the table.
    IF (NEW.database <> coalesce(OLD.database, current_database()::text) AND NEW.database <> current_database()::text
            OR NEW.active <> coalesce(OLD.active, true))
        AND NOT has_function_privilege('cron.schedule_in_database(text, text, text, text, text, boolean)', 'EXECUTE')
        AND NOT (TG_OP = 'UPDATE' AND has_function_privilege('cron.alter_job(bigint, text, text, text, text, boolean)', 'EXECUTE')) THEN
        RAISE insufficient_privilege USING MESSAGE = 'permission denied to set the database or the state of a job';
    END IF;
    IF NEW.active AND NOT current_setting('cron.enable_superuser_jobs')::boolean
        AND (SELECT rolsuper FROM pg_roles WHERE rolname = NEW.username) THEN
        RAISE insufficient_privilege USING MESSAGE = 'cannot schedule jobs as superuser', DETAIL = 'cron.enable_superuser_jobs is off.';
    END IF;
    IF NEW.nodename NOT IN ('localhost', '') THEN
        RAISE feature_not_supported USING MESSAGE = 'a job cannot run on another server';
    END IF;
    PERFORM meridian_reload_schedule(NEW.schedule);
    RETURN NULL;
END $$;

CREATE OR REPLACE FUNCTION cron.schedule_in_database(
    job_name text, schedule text, command text, database text, username text DEFAULT NULL, active boolean DEFAULT true
) RETURNS bigint LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_column
DECLARE
    job_role text := coalesce($5, current_user::text);
    job_id bigint;
BEGIN
    IF NOT has_database_privilege(job_role::name, $4, 'CONNECT') OR NOT (SELECT rolcanlogin FROM pg_roles WHERE rolname = job_role) THEN
        RAISE insufficient_privilege USING MESSAGE = format('role "%s" cannot log in to database "%s"', job_role, $4);
    END IF;
    INSERT INTO cron.job (jobname, schedule, command, database, username, active) VALUES ($1, $2, $3, $4, job_role, $6)
    ON CONFLICT (jobname, username) DO UPDATE SET schedule = $2, command = $3, database = $4, active = job.active AND $6,
        scheduled_in = current_database()
    RETURNING jobid INTO job_id;
    RETURN job_id;
END $$;

CREATE OR REPLACE FUNCTION cron.schedule(job_name text, schedule text, command text) RETURNS bigint
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_column
DECLARE
    job_id bigint;
BEGIN
    IF NOT has_database_privilege(current_database(), 'CONNECT') OR NOT (SELECT rolcanlogin FROM pg_roles WHERE rolname = current_user) THEN
        RAISE insufficient_privilege USING MESSAGE = format('role "%s" cannot log in to database "%s"', current_user, current_database());
    END IF;
    INSERT INTO cron.job (jobname, schedule, command) VALUES ($1, $2, $3)
    ON CONFLICT (jobname, username) DO UPDATE SET schedule = $2, command = $3, database = current_database(), scheduled_in = current_database()
    RETURNING jobid INTO job_id;
    RETURN job_id;
END $$;

CREATE OR REPLACE FUNCTION cron.schedule(schedule text, command text) RETURNS bigint LANGUAGE sql
AS 'SELECT cron.schedule(NULL, $1, $2)';

CREATE OR REPLACE FUNCTION cron.alter_job(
    job_id bigint, schedule text DEFAULT NULL, command text DEFAULT NULL, database text DEFAULT NULL, username text DEFAULT NULL,
    active boolean DEFAULT NULL
) RETURNS void LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    UPDATE cron.job j SET schedule = coalesce($2, j.schedule), command = coalesce($3, j.command), database = coalesce($4, j.database),
        username = coalesce($5, j.username), active = coalesce($6, j.active),
        scheduled_in = CASE WHEN $4 IS NULL THEN j.scheduled_in ELSE current_database()::text END
    WHERE j.jobid = job_id;
    IF NOT FOUND THEN
        RAISE undefined_object USING MESSAGE = format('could not find valid entry for job %s', job_id);
    END IF;
END $$;

CREATE OR REPLACE FUNCTION cron.unschedule(job_id bigint) RETURNS boolean LANGUAGE plpgsql STRICT SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    DELETE FROM cron.job WHERE jobid = job_id;
    IF NOT FOUND THEN
        RAISE undefined_object USING MESSAGE = format('could not find valid entry for job %s', job_id);
    END IF;
    RETURN true;
END $$;

CREATE OR REPLACE FUNCTION cron.unschedule(job_name text) RETURNS boolean LANGUAGE plpgsql STRICT SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    DELETE FROM cron.job WHERE jobname = job_name AND username = current_user::text;
    IF NOT FOUND THEN
        RAISE undefined_object USING MESSAGE = format('could not find valid entry for job %L', job_name);
    END IF;
    RETURN true;
END $$;

REVOKE ALL ON FUNCTION cron.alter_job, cron.schedule_in_database FROM PUBLIC;
GRANT SELECT ON SEQUENCE cron.jobid_seq, cron.runid_seq TO PUBLIC;
