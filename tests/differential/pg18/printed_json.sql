-- JSON_TABLE in a view is printed as PostgreSQL prints it.
create table docs (id int, body jsonb);
create view lines as select docs.id, item.* from docs, json_table(body, 'lax $.items[*]' passing id as own columns (
  n for ordinality, nested '$.tags[*]' columns (tag text path '$'), "unit price" numeric default 0.5 on empty, raw text format json path '$.raw' omit quotes,
  sizes int[], has_note bool exists path 'strict $.note' unknown on error, nested '$.parts[*]' as parts columns (part jsonb path '$' with wrapper))) item;
create view single as select a, json_array(a) from json_table('[1]', '$[*]' columns (a int path '$') error on error);
create view joined as select * from (docs join lines using (id)) j;
select relname, pg_get_viewdef(oid), pg_get_viewdef(oid, true) from pg_class where relname in ('lines', 'single', 'joined') order by 1;
