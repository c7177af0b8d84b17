-- The schema of scripts/campaigns/routines.
alter database defaultdb set default_transaction_isolation = 'read committed';

create function spin(rounds int) returns bigint language plpgsql as $$
declare
  total bigint := 0;
begin
  for i in 1..rounds loop
    if i % 3 = 0 then total := total + i; else total := total - 1; end if;
  end loop;
  return total;
end $$;

create table plain (id int primary key, n int not null);
create table audited (like plain including all);
insert into plain select g, 0 from generate_series(1, 100000) g;
insert into audited table plain;
create table audit (id bigserial primary key, changed_at timestamptz not null, row_id int not null, old_n int, new_n int);
create function record_change() returns trigger language plpgsql as $$
begin
  insert into audit (changed_at, row_id, old_n, new_n) values (now(), new.id, old.n, new.n);
  return null;
end $$;
create trigger record_change after update on audited for each row execute function record_change();

create table job (id bigserial primary key, payload int not null);
insert into job (payload) select generate_series(1, 100);
create function add_job(given int) returns void language plpgsql as $$
begin
  insert into job (payload) values (given);
  perform pg_notify('jobs', '');
end $$;
create function take_job() returns int language sql as $$
  delete from job where id = (select id from job order by id limit 1 for update skip locked) returning payload
$$;

analyze plain, audited, job;
