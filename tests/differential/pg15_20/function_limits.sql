-- Arguments at the limits of functions.
select right('abc', -2147483648);
select '-92233720368547758.08'::money / -1;
select normalize(U&'\AC00\11A7', nfc) = U&'\AC00\11A7';
select '1'::jsonb @? '$ ? (@ == $unknown)';
select '1'::jsonb @@ '$ == $unknown';
select ts_filter('a:1A', '{x}');
select setweight('a:1', 'x');
select length(array_to_tsvector(array[repeat('a', 3000)]));
select length(array_to_tsvector(array[repeat('a', 2047)]));
select length(repeat('a', 2047)::tsvector);
select numnode(repeat('a', 2047)::tsquery);
create extension fuzzystrmatch;
select levenshtein('abc', 'xyzzy', 2147483647, 2147483647, 2147483647);
select levenshtein_less_equal('abc', 'xyzzy', 2147483647, 2147483647, 2147483647, 5);
create table listed (a int[]);
insert into listed (a[(select 2)]) values (1), (2);
select * from listed order by 1;
select repeat('a', 2048)::tsvector is null;
