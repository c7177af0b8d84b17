"""Sends a new customer's requests to the shop, and prints the trips between regions of each: customer.py NAME

A gateway's first use of a range takes a trip more, so the figure is the least of several runs.
"""

import sys

import django
import psycopg
from django.test import Client

RUNS = 5
TRIPS = """SELECT coalesce(sum(region_round_trips), 0) FROM meridian_statement_statistics
           WHERE dbid = (SELECT oid FROM pg_database WHERE datname = 'shop')"""


def main(name):
    django.setup()
    observer = psycopg.connect("host=127.0.0.1 user=root dbname=defaultdb", autocommit=True)
    trips = {}

    def request(label, method, *arguments):
        (before,) = observer.execute(TRIPS).fetchone()
        response = method(*arguments)
        assert response.status_code == 200, (label, response)
        (after,) = observer.execute(TRIPS).fetchone()
        trips.setdefault(label, []).append(after - before)
        return response.json()

    for run in range(RUNS):
        browser, account = Client(), {"name": f"{name}-{run}", "password": "secret"}
        user = request("sign-up", browser.post, "/sign-up", account)
        assert request("login", browser.post, "/login", account) == user
        request("checkout", browser.post, "/checkout", {"product": [1, 2]})
        assert request("list page", browser.get, "/orders") == {"orders": [[account["name"], [10, 20]]]}
    for label, counts in trips.items():
        print(f"| {label} | {min(counts)} |")


if __name__ == "__main__":
    main(sys.argv[1])
