-- The extension fuzzystrmatch.
select soundex('Meyer');
create function soundex(text) returns text language sql return 'own';
select soundex('Meyer');
create extension fuzzystrmatch;
drop function soundex(text);
create extension fuzzystrmatch;

select a, b, levenshtein(a, b), levenshtein(a, b, 2, 3, 4), levenshtein_less_equal(a, b, 2), levenshtein_less_equal(a, b, 1, 5, 2, 6), difference(a, b)
  from unnest(array['', 'kitten', 'sitting', 'Straße', 'strasse', 'k']) a, unnest(array['', 'mitten', 'Strafe', 'kit']) b;
select levenshtein(repeat('ä', 255), 'a'), levenshtein(repeat('a', 300), ''), levenshtein_less_equal('abc', 'xyz', -1);
select levenshtein(repeat('a', 256), 'a');

select w, soundex(w), text_soundex(w), metaphone(w, 20), metaphone(w, 2), dmetaphone(w), dmetaphone_alt(w) from unnest(array[
  '', '42', ' o''Hara', 'Müller', 'Aegis', 'Knight', 'Gnome', 'Wright', 'Whale', 'Xavier', 'Thumb', 'Plumber', 'Science', 'Special', 'School', 'Christ',
  'Judge', 'Edgar', 'Laugh', 'Bough', 'Signed', 'Ghost', 'Ghislane', 'Phone', 'Vision', 'Nation', 'Watch', 'Schwartz', 'Schenker', 'Box', 'Breaux', 'Bacher',
  'Caesar', 'Chianti', 'Michael', 'Chemistry', 'Orchestra', 'McHugh', 'Czerny', 'Focaccia', 'Accident', 'Bacchus', 'Bellocchio', 'Mac Gregor', 'Cagney',
  'Agnes', 'Tagliaro', 'Gerald', 'Danger', 'Biaggi', 'Rogier', 'Jose', 'San Jacinto', 'Bajador', 'Raj', 'Cabrillo', 'Gallegos', 'Island', 'Sugar', 'Holsheim',
  'Smith', 'Szabo', 'Artois', 'Thomas', 'Van Thiel', 'Matthew', 'Wasserman', 'Arnow', 'Tarnowski', 'Filipowicz', 'Witz', 'Zhao', 'Pizza', 'Yellow', 'Cyan']) w;
select metaphone('word', 0);
select metaphone('word', 256);
select metaphone(repeat('w', 256), 4);

create table surnames (name text, note text default 'soundex(name)');
create index surnames_sound on surnames (soundex(name));
insert into surnames values ('Meyer'), ('Maier'), ('Miller');
select name from surnames where soundex(name) = soundex('Mayr') order by name;
drop extension fuzzystrmatch;
drop index surnames_sound;
drop extension fuzzystrmatch;
select name from surnames where soundex(name) = soundex('Mayr') order by name;
drop table surnames;
