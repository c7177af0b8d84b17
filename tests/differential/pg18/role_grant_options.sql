-- INHERIT and SET of role memberships.
create role options_group;
create role options_member;
grant options_group to options_member with inherit false, set true;
select pg_has_role('options_member', 'options_group', w) from unnest(array['usage', 'set', 'member']) with ordinality u (w, n) order by n;
grant options_group to options_member with inherit true, admin option;
revoke set option for options_group from options_member;
select pg_has_role('options_member', 'options_group', w) from unnest(array['usage', 'set', 'member']) with ordinality u (w, n) order by n;
grant options_group to options_member with nonsense true;
drop role options_member, options_group;
