-- Values of parameters keep their length in EXECUTE, CREATE TABLE AS and DECLARE.
create table code (id int primary key, c char(4), v varchar(6), n numeric(6, 2));
insert into code values (1, 'a', 'a', 1), (2, 'ab', 'ab', 2);
prepare find as select id from code where c = $1;
execute find (lower('AB'));
prepare unsized (bpchar, bit, bpchar[], bit[]) as select $1 as c, $2 as b, $3 as cs, $4 as bs;
execute unsized ('ab' || 'c', b'101', array['abc'], array[b'101']);
create table copied as execute unsized ('abc', '101', '{abc}', '{101}');
select * from copied;
begin;
-- params: ab
declare found cursor for select id from code where c = $1;
fetch all from found;
commit;

create domain short as varchar(3);
create domain required as int not null;
create domain days as interval day;
prepare of_domains (short, required, days) as select $1::text, $2::int, $3::text;
execute of_domains ('abc ', 1, '1 day 02:00');
execute of_domains ('abcd', 1, null);
execute of_domains ('ab' || 'cd', 1, null);
execute of_domains (null, null, null);

-- EXECUTE describes the statement as it is written, not as its constants are folded.
prepare folded as select coalesce(null, v), case when true then n end from code order by id;
execute folded;
create table folded_copy as execute folded;
select format_type(atttypid, atttypmod) from pg_attribute where attrelid = 'folded_copy'::regclass and attnum > 0 order by attnum;
create table limited_copy as select coalesce(null, v) from code order by id + 1 limit 3;
create table nested_copy as select x from (select coalesce(null, v) x, id from code order by id) s;
select format_type(atttypid, atttypmod) from pg_attribute where attrelid in ('limited_copy'::regclass, 'nested_copy'::regclass) and attnum > 0 order by 1;

-- Parameters and variables in CREATE TABLE AS keep their names and collations.
prepare nameless (text) as select $1;
create table unnamed as execute nameless ('a');
select * from unnamed;
create function copies(x text) returns text language plpgsql as $$ begin create temp table kept as select x; return (select k.x from kept k); end $$;
select copies('a');
