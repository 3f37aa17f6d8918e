# Generated from _async/__init__.py by `./check generate`. Do not edit.
"""The client and its handles."""
