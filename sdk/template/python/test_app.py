"""Runs the function with its real steps, in simulated time and without a daemon."""

import unittest

from stepd.testing import WorkflowKit

from app import order, worker


class OrderTest(unittest.TestCase):
    def test_an_order_returns_its_receipt(self) -> None:
        run = WorkflowKit(worker).run(order, item="cup")
        self.assertEqual(run.output, "receipt for cup")

    def test_a_sold_out_item_is_refunded(self) -> None:
        run = WorkflowKit(worker).run(order, item="unicorn")
        self.assertFalse(run.succeeded)
        self.assertEqual(run.compensated, ["my_app.charge#1"])
