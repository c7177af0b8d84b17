-- Numbers and bounds at the ends of their ranges.
select length(round(9.5e131071, -131072)::text);
select to_char(1.2345e45678, '9.999EEEE'), to_char(9.9995e131071, '9.999EEEE'), to_char(1.23449, '9.999EEEE');
select to_number('123456', '99999V99'), to_number('1', '9V9'), to_number('123456789012345678901234567890', '999999999999999999999999V9999999');
select '[2147483646:2147483647]={1,2}'::int[];
