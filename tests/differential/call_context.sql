-- PG_CONTEXT and PG_EXCEPTION_CONTEXT name every caller.
create function here() returns text language plpgsql as 'declare c text; begin get diagnostics c = pg_context; return c; end';
create function assigned() returns text language plpgsql as 'declare c text; begin c := here(); return c; end';
create function selected() returns text language plpgsql as 'declare c text; begin select assigned() into c; return c; end';
create function executed() returns text language plpgsql as 'declare c text; begin execute ''select selected()'' into c; return c; end';
create function in_sql() returns text language sql as 'select 1; select executed()';
select in_sql();
create function caught() returns text language plpgsql as 'declare c text; begin raise exception ''no''; exception when others then get stacked diagnostics c = pg_exception_context; return c; end';
create function above() returns text language plpgsql as 'begin return caught(); end';
select above();
create table trace (c text);
create function traced() returns trigger language plpgsql as 'begin new.c := here(); return new; end';
create trigger traced before insert on trace for each row execute function traced();
create procedure writes() language plpgsql as 'begin insert into trace values (null); end';
do $$ begin call writes(); end $$;
select * from trace;
-- A deferred check ends with the table that its key refers to.
create table parent (id int primary key);
create table child (id int references parent initially deferred);
begin;
insert into child values (1);
drop table parent cascade;
commit;
select * from child;
