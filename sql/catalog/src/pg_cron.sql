-- The functions run with their caller's rights. Row security and the trigger decide which jobs a role may change.
CREATE SCHEMA cron;

CREATE SEQUENCE cron.jobid_seq MAXVALUE 9999999 CYCLE;
CREATE TABLE cron.job (
    jobid bigint PRIMARY KEY DEFAULT pg_catalog.nextval('cron.jobid_seq') CHECK (jobid BETWEEN 1 AND 9999999),
    schedule text NOT NULL,
    command text NOT NULL,
    nodename text NOT NULL DEFAULT 'localhost',
    nodeport integer NOT NULL DEFAULT 5432,
    database text NOT NULL DEFAULT pg_catalog.current_database(),
    username text NOT NULL DEFAULT current_user,
    active boolean NOT NULL DEFAULT true,
    jobname text,
    -- Not in pg_cron. Without it, a copy of this database would run every job a second time in the original.
    scheduled_in text NOT NULL DEFAULT pg_catalog.current_database(),
    UNIQUE (jobname, username)
);
ALTER SEQUENCE cron.jobid_seq OWNED BY cron.job.jobid;
ALTER TABLE cron.job ENABLE ROW LEVEL SECURITY;
CREATE POLICY own_jobs ON cron.job USING (username = current_user::text);
GRANT SELECT, INSERT, UPDATE, DELETE ON cron.job TO PUBLIC;
GRANT USAGE ON SEQUENCE cron.jobid_seq TO PUBLIC;

CREATE SEQUENCE cron.runid_seq;
CREATE TABLE cron.job_run_details (
    jobid bigint,
    runid bigint PRIMARY KEY DEFAULT pg_catalog.nextval('cron.runid_seq'),
    job_pid integer,
    database text,
    username text,
    command text,
    status text,
    return_message text,
    start_time timestamptz,
    end_time timestamptz,
    UNIQUE (jobid, start_time)
);
ALTER SEQUENCE cron.runid_seq OWNED BY cron.job_run_details.runid;
ALTER TABLE cron.job_run_details ENABLE ROW LEVEL SECURITY;
CREATE POLICY own_runs ON cron.job_run_details USING (username = current_user::text);
GRANT SELECT, DELETE ON cron.job_run_details TO PUBLIC;

CREATE FUNCTION cron.check_job() RETURNS trigger LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    -- Roles with BYPASSRLS pass the policy.
    IF (NEW.username <> current_user OR OLD.username <> current_user)
        AND NOT (SELECT rolsuper FROM pg_roles WHERE rolname = current_user) THEN
        RAISE insufficient_privilege USING MESSAGE = 'must be superuser to change the jobs of another role';
    END IF;
    IF NEW.nodename NOT IN ('localhost', '') THEN
        RAISE feature_not_supported USING MESSAGE = 'a job cannot run on another server';
    END IF;
    PERFORM meridian_reload_schedule(NEW.schedule);
    RETURN NULL;
END $$;
CREATE TRIGGER check_job AFTER INSERT OR UPDATE OR DELETE ON cron.job FOR EACH ROW EXECUTE FUNCTION cron.check_job();
ALTER TABLE cron.job ENABLE ALWAYS TRIGGER check_job;

CREATE FUNCTION cron.schedule_in_database(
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

CREATE FUNCTION cron.schedule(job_name text, schedule text, command text) RETURNS bigint LANGUAGE sql
AS 'SELECT cron.schedule_in_database($1, $2, $3, pg_catalog.current_database()::pg_catalog.text)';

CREATE FUNCTION cron.schedule(schedule text, command text) RETURNS bigint LANGUAGE sql
AS 'SELECT cron.schedule(NULL, $1, $2)';

CREATE FUNCTION cron.alter_job(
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

CREATE FUNCTION cron.unschedule(job_id bigint) RETURNS boolean LANGUAGE plpgsql STRICT SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    DELETE FROM cron.job WHERE jobid = job_id;
    IF NOT FOUND THEN
        RAISE undefined_object USING MESSAGE = format('could not find valid entry for job %s', job_id);
    END IF;
    RETURN true;
END $$;

CREATE FUNCTION cron.unschedule(job_name text) RETURNS boolean LANGUAGE plpgsql STRICT SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    DELETE FROM cron.job WHERE jobname = job_name AND username = current_user::text;
    IF NOT FOUND THEN
        RAISE undefined_object USING MESSAGE = format('could not find valid entry for job %L', job_name);
    END IF;
    RETURN true;
END $$;
