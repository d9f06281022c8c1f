"""Lets a failed property print its arguments."""

from hypothesis import core
from hypothesis.vendor.pretty import RepresentationPrinter

# schemathesis's pytest plugin, which is loaded before this file, gives hypothesis a printer that prints nothing: every
# counterexample would read `entries=,`.
core.RepresentationPrinter = RepresentationPrinter
