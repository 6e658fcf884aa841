"""Code that tests share: fixtures, fakes and drivers."""
