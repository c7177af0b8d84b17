-- The five transactions of TPC-C as PL/pgSQL. They read and write what the statements in the files beside this one do.

create or replace procedure tpcc_new_order(
  w int, d int, c int, line_numbers int[], items int[], suppliers int[], quantities int[], out order_id int, out total numeric
) language plpgsql as $$
declare
  warehouse_tax numeric; district_tax numeric; discount numeric; last_name text; credit text;
  price numeric; item_name text; item_data text; in_stock int; stock_data text; district_info text;
  item_id int; supplier int; quantity int;
  has_unknown_item boolean := false;
begin
  select w_tax, c_discount, c_last, c_credit into strict warehouse_tax, discount, last_name, credit
  from warehouse, customer where w_id = w and c_w_id = w and c_d_id = d and c_id = c;
  update district set d_next_o_id = d_next_o_id + 1 where d_w_id = w and d_id = d
  returning d_next_o_id - 1, d_tax into strict order_id, district_tax;
  insert into orders (o_w_id, o_d_id, o_id, o_c_id, o_entry_d, o_carrier_id, o_ol_cnt, o_all_local)
  values (w, d, order_id, c, localtimestamp, null, cardinality(items), (w = all (suppliers))::int);
  insert into new_order (no_w_id, no_d_id, no_o_id) values (w, d, order_id);
  total := 0;
  for n in 1 .. cardinality(items) loop
    item_id := items[n]; supplier := suppliers[n]; quantity := quantities[n];
    select i_price, i_name, i_data into price, item_name, item_data from item where i_id = item_id;
    if not found then
      has_unknown_item := true;
      continue;
    end if;
    update stock set s_quantity = case when s_quantity >= quantity + 10 then s_quantity - quantity else s_quantity - quantity + 91 end,
      s_ytd = s_ytd + quantity, s_order_cnt = s_order_cnt + 1, s_remote_cnt = s_remote_cnt + (supplier <> w)::int
    where s_w_id = supplier and s_i_id = item_id
    returning s_quantity, s_data,
      case d when 1 then s_dist_01 when 2 then s_dist_02 when 3 then s_dist_03 when 4 then s_dist_04 when 5 then s_dist_05
        when 6 then s_dist_06 when 7 then s_dist_07 when 8 then s_dist_08 when 9 then s_dist_09 else s_dist_10 end
    into strict in_stock, stock_data, district_info;
    insert into order_line (ol_w_id, ol_d_id, ol_o_id, ol_number, ol_i_id, ol_supply_w_id, ol_delivery_d, ol_quantity, ol_amount, ol_dist_info)
    values (w, d, order_id, line_numbers[n], item_id, supplier, null, quantity, price * quantity, district_info);
    total := total + price * quantity;
  end loop;
  if has_unknown_item then
    raise exception 'item number is not valid' using errcode = 'TP001';
  end if;
  total := total * (1 - discount) * (1 + warehouse_tax + district_tax);
end $$;

-- The customer with this number, or else the middle one with this last name (2.5.2.2).
create or replace function tpcc_customer(w int, d int, given_id int, last_name text) returns int language plpgsql as $$
declare
  ids int[];
begin
  if given_id is not null then
    return given_id;
  end if;
  ids := array(select c_id from customer where c_w_id = w and c_d_id = d and c_last = last_name order by c_first);
  return ids[(cardinality(ids) + 1) / 2];
end $$;

create or replace procedure tpcc_payment(
  w int, d int, customer_w int, customer_d int, given_id int, last_name text, cents bigint,
  out warehouse_address text, out district_address text, out customer_details text, out balance numeric
) language plpgsql as $$
declare
  c int := tpcc_customer(customer_w, customer_d, given_id, last_name);
  amount numeric := cents * 0.01;
  warehouse_name text; district_name text;
begin
  if c is null then
    return;
  end if;
  update warehouse set w_ytd = w_ytd + amount where w_id = w
  returning w_name, concat_ws(' ', w_street_1, w_street_2, w_city, w_state, w_zip) into strict warehouse_name, warehouse_address;
  update district set d_ytd = d_ytd + amount where d_w_id = w and d_id = d
  returning d_name, concat_ws(' ', d_street_1, d_street_2, d_city, d_state, d_zip) into strict district_name, district_address;
  update customer set c_balance = c_balance - amount, c_ytd_payment = c_ytd_payment + amount, c_payment_cnt = c_payment_cnt + 1,
    c_data = case when c_credit = 'BC' then left(concat_ws(' ', c_id, c_d_id, c_w_id, d, w, amount) || '|' || c_data, 500) else c_data end
  where c_w_id = customer_w and c_d_id = customer_d and c_id = c
  returning concat_ws(' ', c_first, c_middle, c_last, c_street_1, c_street_2, c_city, c_state, c_zip, c_phone, c_since, c_credit), c_balance
  into strict customer_details, balance;
  insert into history (h_c_id, h_c_d_id, h_c_w_id, h_d_id, h_w_id, h_date, h_amount, h_data)
  values (c, customer_d, customer_w, d, w, localtimestamp, amount, warehouse_name || '    ' || district_name);
end $$;

create or replace procedure tpcc_order_status(
  w int, d int, given_id int, last_name text,
  out customer_name text, out balance numeric, out order_id int, out entered timestamp, out carrier int, out lines text[]
) language plpgsql as $$
declare
  c int := tpcc_customer(w, d, given_id, last_name);
begin
  select concat_ws(' ', c_first, c_middle, c_last), c_balance into customer_name, balance
  from customer where c_w_id = w and c_d_id = d and c_id = c;
  select o_id, o_entry_d, o_carrier_id into order_id, entered, carrier
  from orders where o_w_id = w and o_d_id = d and o_c_id = c order by o_id desc limit 1;
  lines := array(
    select concat_ws(' ', ol_supply_w_id, ol_i_id, ol_quantity, ol_amount, ol_delivery_d)
    from order_line where ol_w_id = w and ol_d_id = d and ol_o_id = order_id
  );
end $$;

create or replace procedure tpcc_delivery(w int, carrier int, out delivered int[]) language plpgsql as $$
declare
  order_id int; c int; total numeric;
begin
  delivered := '{}';
  for d in 1 .. 10 loop
    -- Below REPEATABLE READ, a server that waited for a row which was then deleted may find none although there are more.
    loop
      select no_o_id into order_id from new_order where no_w_id = w and no_d_id = d order by no_o_id limit 1 for update;
      exit when found;
      perform 1 from new_order where no_w_id = w and no_d_id = d limit 1;
      exit when not found;
    end loop;
    delivered := array_append(delivered, order_id);
    continue when order_id is null;
    delete from new_order where no_w_id = w and no_d_id = d and no_o_id = order_id;
    update orders set o_carrier_id = carrier where o_w_id = w and o_d_id = d and o_id = order_id returning o_c_id into strict c;
    with lines as (
      update order_line set ol_delivery_d = localtimestamp where ol_w_id = w and ol_d_id = d and ol_o_id = order_id returning ol_amount
    )
    select sum(ol_amount) into total from lines;
    update customer set c_balance = c_balance + total, c_delivery_cnt = c_delivery_cnt + 1 where c_w_id = w and c_d_id = d and c_id = c;
  end loop;
end $$;

create or replace procedure tpcc_stock_level(w int, d int, threshold int, out low bigint) language plpgsql as $$
declare
  next_order int;
begin
  select d_next_o_id into strict next_order from district where d_w_id = w and d_id = d;
  select count(distinct s_i_id) into low from order_line join stock on s_w_id = w and s_i_id = ol_i_id
  where ol_w_id = w and ol_d_id = d and ol_o_id >= next_order - 20 and ol_o_id < next_order and s_quantity < threshold;
end $$;
