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
