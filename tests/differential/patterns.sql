-- Regular expressions: which match, and how long it is.
select regexp_match('foobarbequebaz', '(bar)(beque)'), regexp_match('abc', 'b'), regexp_match('abc', 'x'), regexp_matches('foobarbequebazilbarfbonk', '(b[^b]+)(b[^b]+)', 'g');
select substring('XY1234Z', 'Y*([0-9]{1,3})'), substring('XY1234Z', 'Y*?([0-9]{1,3})'), regexp_match('abc01234xyz', '(.*)(\d+)(.*)'), regexp_match('abc01234xyz', '(?:(.*?)(\d+)(.*)){1,1}');
select substring('aabbcc', 'a|aab'), substring('xabcabc', '(abc|a|ab)+'), substring('foobar', 'o+?'), substring('axxbxxb', 'a.*?b.*b'), substring('axxbxxb', 'a.*b.*?b');
select regexp_replace('abab', 'b*', 'X', 'g'), regexp_replace('abc', 'x*', '-', 'g'), regexp_replace('foobarbaz', 'b(..)', 'X\1Y', 'g'), regexp_replace('foobarbaz', 'b..', '[\&]', 1, 2), regexp_replace('aaa', 'a', 'b', 2);
select 'aa' ~ '^(a)\1$', 'ab' ~ '^(a)\1$', 'foobar' ~ 'foo(?=bar)', 'foobaz' ~ 'foo(?!bar)', 'xfoo' ~ '(?<=x)foo', 'yfoo' ~ '(?<!x)foo', regexp_replace('hello', '(.)\1', '<\1>');
select 'a' ~ '\2';
select 'a' ~ 'a**';
select 'a' ~ '(';
select 'a' ~ '[b-a]';
select 'a' ~ 'a{2,1}';
select 'a' ~ 'a{300}';
select regexp_count('ababab', 'ab'), regexp_count('ababab', '^ab', 3), regexp_instr('ababab', 'b', 1, 2), regexp_instr('ababab', 'b', 1, 2, 1), regexp_substr('foo=12, bar=7', '(\w+)=(\d+)', 1, 2, '', 2), regexp_like('ABC', 'b', 'i');
select regexp_split_to_array('the quick  brown', '\s+'), regexp_split_to_array('abc', ''), regexp_split_to_array('a,b,,c', ','), regexp_split_to_table('a1b22c', '\d+');
select E'a\nb' ~ 'a$', E'a\nb' ~ '(?n)a$', E'a\nb' ~ 'a.b', E'a\nb' ~ '(?p)a.b', 'a b' ~ '(?x)a \  b', 'abc' ~ '***=b', 'a.c' ~ '***=a.c';
select 'word up' ~ '\mup\M', 'word up' ~ '\yor\y', 'x' ~ '[[:alpha:]]', '5' ~ '[^[:digit:]]', 'é' ~ '\w', ']' ~ '[]]', '-' ~ '[a-]', 'a\b' ~ 'a\\b';
select 'thomas' similar to '(t|x)%as', 'abc' similar to 'a', substring('foobar' similar '%#"o_b#"%' escape '#');
select regexp_match('aXbXc', 'X', 'g');
select regexp_replace('a', 'a', 'b', 'z');
select substring('aabcc' similar 'a*#"%#"c*' escape '#'), substring('xaby' similar 'x#"a_#"%' escape '#');
select 'a b' ~ '(?x)a [ ] b # the end', 'ab' ~ 'a(?#nothing)b';
select c, c ~ '[[:graph:]]', c ~ '[[:print:]]', c ~ '[[:punct:]]', c ~ '[^[:cntrl:]]', c ~ '(?=[[:graph:]])[^[:punct:]]' from unnest(array['a', 'ä', '$', '¿', '€', ' ', e'\t', '漢']) c;

-- Digits are those of ASCII; embedded options override the operator's; an escape that names no group is octal.
select '１' ~ '^\d+$', '٣' ~ '[[:digit:]]', regexp_replace('a１2', '\D', '', 'g'), '１' ~ '[^\d]';
select 'ABC' ~* '(?c)abc', 'a.c' ~ '(?q)a.c', 'abc' ~ '(?q)a.c', E'a\nb' ~ '(?n)^b', regexp_like(E'a\nb', '(?s)^b', 'n');
select 'A' ~ '\101', 'A' ~ '[\101]', E'\t' ~ '\11', 'aa' ~ '(a)\1', E'\n' ~ '\012';

-- Groups take what they prefer from left to right, and bounds go up to 255.
select regexp_match('Mrs. Smith', '^(Mr|Mrs)\.?\s*(.*)$'), regexp_replace('10 mm wide', '(\d+) (m|mm)(.*)', '\2'), substring('https://a.b/c' from '^(http|https):?/*.*');
select 'alice' ~ '^\w{3,30}$', repeat('é', 255) ~ '^\w{255}$', regexp_match('www.example.org', '^(?:(\w{1,63})\.){1,20}(\w{2,63})$');
select substring('foobar' similar '%#"o+b#"%' escape '#'), substring('abcdefg' similar 'a*#"%#"g*' escape '#');
select regexp_substr('abc', 'b', 1, 1, '', 1), regexp_instr('abc', 'b', 1, 1, 0, '', 1), regexp_substr('abc', 'b', 1, 1, '', 2);
select '_' similar to '[[:alpha:]_]', '%' similar to '[]%]', '_' similar to '[^]_]', E'\t' ~ '\cI', 'aa' ~ '(?x) a { 2 }';
