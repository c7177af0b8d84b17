"""Parties and products, created, searched, changed and deleted as Tryton's clients do it."""

import os
from decimal import Decimal
from typing import Any
from xmlrpc.client import Fault

from proteus import Model, config

from steps import finish, same, step

config.set_xmlrpc(f"http://admin:only-for-tests@127.0.0.1:{os.environ['PORT_A']}/app/rpc/")
Party, Category = Model.get("party.party"), Model.get("party.category")


def names(model: Any, *domain: tuple[object, ...]) -> list[str]:
    return [record.name for record in model.find(list(domain), order=[("name", "ASC")])]


@step("create parties")
def _() -> None:
    customers = Category(name="Customers")
    customers.save()
    retail = Category(name="Retail", parent=customers)
    retail.save()
    for name, city in [("Ann", "Liège"), ("Bob", "Ghent"), ("Cyd", "Ghent")]:
        party = Party(name=name)
        party.addresses[0].city = city
        party.contact_mechanisms.new(type="email", value=f"{name.lower()}@shop.test")
        party.categories.append(Category(customers.id if name == "Cyd" else retail.id))
        party.save()
    same(sorted(party.code for party in Party.find([])), ["1", "2", "3"])


@step("search")
def _() -> None:
    same(names(Party, ("addresses.city", "=", "Ghent")), ["Bob", "Cyd"])
    same(names(Party, ("rec_name", "ilike", "%ann@%")), ["Ann"])
    [customers] = Category.find([("name", "=", "Customers")])
    same(names(Party, ("categories", "child_of", [customers.id], "parent")), ["Ann", "Bob", "Cyd"])


@step("refuse a duplicate code")
def _() -> None:
    try:
        Party(name="Dan", code="1").save()
    except Fault as fault:
        assert "unique" in fault.faultString, fault
    same(names(Party), ["Ann", "Bob", "Cyd"])


@step("change and delete parties")
def _() -> None:
    ann, bob, cyd = Party.find([], order=[("name", "ASC")])
    ann.name = "Anne"
    ann.save()
    bob.active = False
    bob.save()
    cyd.delete()
    same(names(Party), ["Anne"])
    same([address.party.name for address in Model.get("party.address").find([("city", "=", "Ghent")])], ["Bob"])


@step("products with variants")
def _() -> None:
    Template, Product = Model.get("product.template"), Model.get("product.product")
    [kilogram] = Model.get("product.uom").find([("symbol", "=", "kg")])
    tea = Template(name="Tea", code="TEA", default_uom=kilogram)
    tea.products[0].suffix_code = "-1"
    tea.save()
    tea.products[0].duplicate({"suffix_code": "-2"})
    same(sorted(product.code for product in Product.find([("rec_name", "ilike", "%tea%")])), ["TEA-1", "TEA-2"])
    Currency = Model.get("currency.currency")
    euro = Currency(name="Euro", code="EUR", symbol="€")
    euro.rates.new(rate=Decimal("1.25"))
    euro.save()
    same(Currency(euro.id).rate, Decimal("1.25"))


finish()
